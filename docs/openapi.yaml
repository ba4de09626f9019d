openapi: 3.1.0
info:
  title: Cloakroom
  version: "1"
  summary: Deposit personal data, get a pseudonym; resolve pseudonyms to values.
  description: |
    The API is JSON over HTTP/1.1. use/http-api.md has examples, and start/concepts.md explains the words.

    Values travel only in bodies, never in a URL. A body must be UTF-8, with no duplicate or unknown member and
    nothing after the JSON text. It may nest 32 levels deep, with up to 128 members in an object. If a body arrives
    too slowly or is not read to its end, the node closes the connection after the answer. A malformed `traceparent`
    is ignored. Errors are `application/problem+json` (RFC 9457) and repeat nothing from the request in their
    body, except the name of an undeclared field, if it looks like a field name. The node also closes the connection after a request with both `Content-Length` and `Transfer-Encoding`.
    Every answer repeats the request's `Cloakroom-Request-Id` header.

    Every path answers OPTIONS without a token, and HEAD if it answers GET. `/livez`, `/readyz` and `/metrics` ignore
    unknown query parameters. A GET of a problem's `type` explains it in plain text.

    With `api.tls: internal`, the cluster's own CA signs each node's certificate. `cloakroom nodes ca > ca.pem`
    saves the CA certificate, for `curl --cacert`, the Go client's `CACert` or `NODE_EXTRA_CA_CERTS`. It verifies
    all nodes at their configured addresses.
  license: { name: Apache 2.0, identifier: Apache-2.0 }
servers:
  - url: /
security:
  - token: []
tags:
  - { name: subjects, description: "Deposit, read, change and erase one subject" }
  - { name: resolve, description: "Turn many pseudonyms into values" }
  - { name: search, description: "Find, filter and sort people" }
  - { name: events, description: "Follow changes" }
  - { name: schema, description: "The declared fields" }
  - { name: system, description: About this node }
paths:
  /v1/subjects:
    post:
      operationId: deposit
      tags: [subjects]
      summary: "Deposit a new subject"
      description: |
        A repeated request with the same Idempotency-Key and body gets the first answer again. Unknown fields and
        values that do not fit the schema get 422. A domain that does not exist or is not granted gets 403.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/Drawn" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Deposit" } }
      responses:
        "201":
          description: "Deposited under a new pseudonym."
          headers:
            Location: { $ref: "#/components/headers/Location" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/batch:
    post:
      operationId: depositBatch
      tags: [subjects]
      summary: "Deposit up to 10,000 subjects"
      description: |
        The whole batch is validated first. If any item is invalid, the answer is 422 with all invalid items, and
        nothing is written. Then each item is applied completely or not at all. Retry with the same Idempotency-Key.

        The body is limited to 16 MiB or a quarter of the node's request buffers (`pool.total` in the status),
        whichever is less. A longer body gets 413: send smaller batches.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/Drawn" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Batch" } }
      responses:
        "200":
          description: "One result per subject, in order."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/BatchResults" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/by-source:
    put:
      operationId: upsertSubject
      tags: [subjects]
      summary: "Create or replace a subject by its login identity"
      description: |
        Use this if you know people by an identity provider's `iss` and `sub`, and keep no table of pseudonyms. The
        first call creates the subject. Later calls replace its fields as PUT does: fields that the body leaves out
        are removed, if the grant and the purpose cover them. That is an ordinary write. To erase a field, PATCH it with null.

        The answer is the person's pseudonym in the named domain. Each domain gets its own pseudonym for the same
        fields, and only the cluster can link them. 201 means that the pseudonym is new, even if the person is not.
        Every call accepts any of a subject's pseudonyms, if the grant covers that pseudonym's domain. Erasing one
        pseudonym erases the person under all. After an erasure, the person gets a new pseudonym.
        While the person awaits erasure, the answer is 409 `erased` with `erase_at` and `id`, and nothing changes.

        The grant must cover the issuer and the domain, and the domain must exist. Otherwise the answer is 403.
        Issuer and subject are compared byte by byte. Only a keyed hash of them is stored.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/IfAbsent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Upsert" } }
      responses:
        "201":
          description: "A new pseudonym."
          headers:
            Location: { $ref: "#/components/headers/Location" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "200":
          description: "An existing pseudonym."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    post:
      operationId: findOrCreateSubject
      tags: [subjects]
      summary: "Find a subject by its login identity, or create it"
      description: |
        Use this for a login. It takes the same body and rights as PUT, but never replaces or removes a value. A known
        pseudonym is answered with 200, and keeps its version. The retention of the `last_write` fields in
        the body starts again. A known person who is new in
        this domain gets a pseudonym and those fields of the body that they lack.
        While the person awaits erasure, the answer is 409 `erased` with `erase_at` and `id`, and nothing changes.
      parameters:
        - name: fill
          in: query
          description: "A known pseudonym also gets the fields that it lacks. This is for imports: at a login it would bring removed values back."
          schema: { type: boolean, enum: [true] }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Upsert" } }
      responses:
        "201":
          description: "A new pseudonym."
          headers:
            Location: { $ref: "#/components/headers/Location" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "200":
          description: "An existing pseudonym."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/check:
    post:
      operationId: checkSubjects
      tags: [subjects]
      summary: "Check the state of ids and sources before a deposit"
      description: |
        Changes nothing and reads no value. The grant needs the action `deposit`, and the issuer if one is named.
      parameters:
        - name: known
          in: query
          description: "Adds the state `known` for a source that belongs to a person. Needs `update` too, and cannot be combined with `details`."
          schema: { type: boolean, enum: [true] }
        - name: details
          in: query
          description: "Adds the states `erasure-scheduled`, `restricted` (for the request's purpose) and `provisional` for ids. Needs `resolve` too."
          schema: { type: boolean, enum: [true] }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Check" } }
      responses:
        "200":
          description: "One state per subject, in order."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/CheckResults" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/subjects/claim:
    post:
      operationId: claimSubjects
      tags: [subjects]
      summary: "Claim up to 1,000 provisional subjects, so that they are kept"
      description: |
        Claimed subjects get the schema's retention, keep their unique values, and accept no more writes from a sign-up grant.
        Versions do not change. Repeating the call is safe. The grant needs the action `deposit`.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Claim" } }
      responses:
        "200":
          description: "Each id is in one of four lists."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Claimed" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/sources:
    post:
      operationId: tieSources
      tags: [subjects]
      summary: "Link login identities to up to 10,000 subjects"
      description: |
        The call links unused sources to subjects that have none, and recognises links
        that already exist. For an item that gets `false`, `PUT /v1/subjects/{id}/source` completes the link or says why
        it cannot. Repeating the call is safe. The grant needs the action `update` and the issuer.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Ties" } }
      responses:
        "200":
          description: "Whether each subject is linked to its source, in order."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/TieResults" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/by-source/lookup:
    post:
      operationId: lookUpSubject
      tags: [subjects]
      summary: "Find the pseudonym of a login identity"
      description: |
        Changes nothing. The grant needs the action `deposit` or `read`, the issuer and the domain. 404 means that the
        person has no pseudonym in that domain.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/SourceInDomain" } }
      responses:
        "200":
          description: "An existing pseudonym."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/subjects/{id}/source:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    put:
      operationId: tieSource
      tags: [subjects]
      summary: "Link a login identity to an existing subject"
      description: |
        The grant needs the action `update`, the issuer and the pseudonym's domain.
        409 means that the source belongs to another person, or that the person has another source of this issuer.
        Repeating the call is safe.
      parameters:
        - name: take_from
          in: query
          description: "With `replace`, names the person from whom the source is taken. It must be that person's only source. Their restrictions and objections are copied. The call gets 409 if either person awaits erasure, or if a field was erased with a receipt on that person and not since then on this one."
          schema: { $ref: "#/components/schemas/Pseudonym" }
        - name: replace
          in: query
          description: |
            Removes the person's old source of this issuer. Needs `rights`
            in place of `update`, and an approval. Takes no `If-Match`.
          schema: { type: boolean, enum: [true] }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Source" } }
      responses:
        "200":
          description: "An existing pseudonym."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/{id}:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getSubject
      tags: [subjects]
      summary: "Read one subject"
      description: |
        A subject that is absent, expired, erased or in a domain outside the grant gets the same 404.
        The read is linearizable, and gets 503 without a leader, unless it has `Cloakroom-Consistency: lease`.
      parameters:
        - { $ref: "#/components/parameters/Fields" }
        - { $ref: "#/components/parameters/IfNoneMatch" }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The requested fields that have a value."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            Cloakroom-Renew: { $ref: "#/components/headers/Cloakroom-Renew" }
            Cloakroom-Withheld: { $ref: "#/components/headers/Cloakroom-Withheld" }
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Subject" } }
        "304":
          description: "The subject still has a version that If-None-Match names."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putSubject
      tags: [subjects]
      summary: "Create or replace a subject under the caller's own UUID"
      description: |
        Fields that the body leaves out are removed, if the grant and the purpose cover them. A call without a purpose
        covers them all. Null removes a granted field of any purpose. That is an ordinary write, so a node may
        serve the old state until its read lease ends. To erase a value, PATCH it with null.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/Drawn" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/IfAbsent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Deposit" } }
      responses:
        "201":
          description: "Created."
          headers:
            Location: { $ref: "#/components/headers/Location" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "200":
          description: "Replaced."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    patch:
      operationId: patchSubject
      tags: [subjects]
      summary: "Change some fields"
      description: |
        Each named field is replaced as a whole, and the others stay. `application/merge-patch+json` (RFC 7396)
        takes the same body, but a field that is an object gets 415, because the server does not merge members.

        A null erases the field. As with DELETE, the answer comes when no node serves the value and the ledger holds
        the erasure. For a provisional person, the answer does not wait for the ledger. A ttl applies to the named
        fields. No field outlives its subject.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Patch" } }
          application/merge-patch+json: { schema: { $ref: "#/components/schemas/Patch" } }
      responses:
        "200":
          description: "Changed."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    delete:
      operationId: eraseSubject
      tags: [subjects]
      summary: "Erase a subject permanently"
      description: |
        The answer comes when no node serves the subject at either consistency, and the ledger holds the erasure.
        That normally takes milliseconds. If a node is unreachable, it takes about one read lease, three seconds.

        After a 504 the erasure may be incomplete, so repeat the call. It runs every step again and returns the same
        receipt. An erased id accepts no more writes: POST, PUT and PATCH get 409 `erased`, even if they repeat an
        earlier write.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
        - name: block_source
          in: query
          description: "Also block every login identity of the person. Upserts and links then get 409 `blocked`. If the person is already erased, the call gets 409 `conflict`, unless the sources are still blocked."
          schema: { type: boolean }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The receipt, also if the subject was already erased."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Receipt" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/{id}/erasure:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    post:
      operationId: scheduleErasure
      tags: [subjects]
      summary: "Hide a subject, and erase it after a delay"
      description: |
        Needs the action `schedule-erase` or `erase`, and takes no body. The grant sets the delay. The answer comes when
        no node serves the subject any more. After a 504, repeat the call, which keeps the first date.
      parameters:
        - name: block_source
          in: query
          description: "Also block the subject's sources, until the erasure is cancelled. Needs the action `erase`."
          schema: { type: boolean }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The state of the erasure."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/ErasureStatus" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    get:
      operationId: getErasure
      tags: [subjects]
      summary: "Get the date of a scheduled erasure, or its receipt"
      description: |
        Needs the action `schedule-erase`, `erase` or `rights`.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The state of the erasure."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/ErasureStatus" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/{id}/erasure/cancel:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    post:
      operationId: cancelErasure
      tags: [subjects]
      summary: "Cancel a scheduled erasure"
      description: |
        Takes no body. The state is `cancelled`, or `none` if no erasure was scheduled.
        409 `erased` means that it is too late. After a 504, repeat the call.

        With the action `rights`, the caller can cancel any erasure. With `schedule-erase` or `erase`, the call counts against the
        change budget. It then gets 403 unless only the caller's principal has asked for the erasure, at level 11 or later, and
        409 `conflict` if the subject has lost a unique value or a source.
      parameters:
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The state of the erasure."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/ErasureStatus" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/{id}/receipt:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getFilesReceipt
      tags: [subjects]
      summary: "Get a receipt that an erased subject has been removed from all files"
      description: |
        Needs the action `erase` or `schedule-erase`. The statement is available once every node that held a copy has reported, which
        takes up to `recovery.forget`. It does not cover backups. 409 means that the subject is not erased.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The receipt."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/FilesReceipt" } }
        "202":
          description: "Some nodes have not reported yet."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/FilesPending" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/subjects/{id}/fields:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    delete:
      operationId: eraseFields
      tags: [subjects]
      summary: "Erase fields and get a receipt"
      description: |
        Does what a PATCH with null does, and needs the action `update` for these fields. A repeated call erases
        again and returns a new receipt.
      parameters:
        - name: fields
          in: query
          required: true
          explode: false
          schema: { type: array, minItems: 1, items: { $ref: "#/components/schemas/Name" } }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/IfMatch" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The receipt."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/FieldsReceipt" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Version" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/{id}/report:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getReport
      tags: [subjects]
      summary: "Get everything that is held about a person"
      description: |
        Needs the actions `rights` and `read`. It shows the fields that the grant and the purpose cover, even if the
        person is restricted. An erased person has a report without values. It covers only `id`: an address that an
        application has deposited under a pseudonym of its own has its own report.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The report."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Report" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/erasures:
    get:
      operationId: listErasures
      tags: [subjects]
      summary: "List the subjects that await erasure"
      description: |
        Needs the action `rights`. The list has one pseudonym for each such subject of the grant's domains. A page may be empty
        although another follows.
      parameters:
        - name: from
          in: query
          description: "The member `next` of the previous page."
          schema: { type: integer }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "One page."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                required: [erasures]
                properties:
                  erasures: { type: array, items: { $ref: "#/components/schemas/ErasureStatus" } }
                  next: { type: integer, description: "Missing on the last page." }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }

  /v1/duplicates:
    get:
      operationId: listDuplicates
      tags: [subjects]
      summary: "List the people who share the value of a unique field"
      description: |
        A restore or a recovery can give one value to two people. The answer has their first pseudonyms, restricted
        people included, and no value. Needs the action `rights`, all domains and all unique fields. The node reads
        every value of those fields, so the call can take longer than others.
      parameters:
        - name: compare
          in: query
          description: "List the duplicates that the unique fields would have with `compare: canonical`. Needs a grant with the form `plain`."
          schema: { type: string, enum: [canonical] }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "One item for each shared value."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [duplicates, more]
                properties:
                  duplicates:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [field, ids]
                      properties:
                        field: { type: string }
                        ids: { type: array, items: { type: string, format: uuid } }
                  more: { type: boolean, description: "The list was cut off after about 1,000 people." }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }

  /v1/subjects/{id}/flags:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getFlags
      tags: [subjects]
      summary: "Get a person's restrictions, objections and legal hold"
      description: |
        Needs the action `rights`.
      parameters:
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The flags."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Flags" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
    patch:
      operationId: setFlags
      tags: [subjects]
      summary: "Set or clear restrictions, objections and the legal hold"
      description: |
        Needs the action `rights`. The answer comes when the change applies on every node. After a 504, repeat the call.
        A restricted or objecting person is missing in reads for that purpose, and in reads that name no purpose.
        A hold refuses erasures and writes with 409 `held`, and keeps expired values from being wiped.
      parameters:
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/FlagChange" } }
      responses:
        "200":
          description: "The flags after the change."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Flags" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/by-source/block:
    post:
      operationId: blockSource
      tags: [subjects]
      summary: "Refuse upserts for a login identity"
      description: |
        Needs the action `erase` and the issuer. 409 means that the identity still belongs to a person.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Source" } }
      responses:
        "200":
          description: "The identity is blocked."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Block" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/subjects/by-source/unblock:
    post:
      operationId: unblockSource
      tags: [subjects]
      summary: "Unblock a login identity, so that it can create a new person"
      description: |
        Needs the action `rights` and the issuer.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Source" } }
      responses:
        "200":
          description: "The identity is not blocked."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Block" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/resolve:
    post:
      operationId: resolve
      tags: [resolve]
      summary: "Turn up to 1000 pseudonyms into values"
      description: |
        Duplicate ids are allowed. A subject without any requested field is `{}`. Fields that the grant or the
        purpose does not cover are left out. If no requested field is covered, the answer is 403.

        An id is `unavailable`, with Retry-After, if its shard does not answer within five seconds, and immediately
        if the shard has had no leader for about that long. So is an id that a shard may have lost, until an
        operator accepts the loss. The status is 503 only if no id could be answered.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
        - name: Prefer
          in: header
          description: |
            `ordered` asks for `values` in place of `subjects`, which is quicker to write and to parse. Be ready for both
            forms. A node answers with `subjects` if an id is repeated, invalid or over the budget.
          schema: { type: string }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Resolve" } }
      responses:
        "200":
          description: "The subjects that were found, and the ids that were not."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            Cloakroom-Withheld: { $ref: "#/components/headers/Cloakroom-Withheld" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Resolved" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/browser-grants:
    post:
      operationId: grantBrowser
      tags: [subjects]
      summary: "Let a page resolve these pseudonyms, or store one person"
      description: |
        Needs the action `delegate`, and the action that is delegated: `resolve`, `update` or `deposit` with every field. A grant to
        read charges the budget. The grant carries the purpose and the actor of this call. With `Cloakroom-Index` or
        `linearizable`, its reads are linearizable for five seconds.

        A page of that origin sends the grant as its bearer token to the browser listener of any node. That listener has
        `POST /v1/resolve`, which must name exactly the grant's ids, and `PATCH /v1/subjects/{id}` with `{"fields":{…}}`.
        For a new person `PUT` works too, and repeating it replaces the submitted values. docs/use/http-api.md has its rules.
      parameters:
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/BrowserGrant" }
      responses:
        "200":
          description: "The grant. Whoever holds it can use it until it expires."
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Granted" }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/search:
    post:
      operationId: search
      tags: [search]
      summary: "Find people by a value"
      description: |
        Needs the action `search` with the plain form. use/search.md has the matching rules. A search leaves out
        people who are erased, expired or in another domain. Without `include_hidden`, it also leaves out those who are restricted,
        have objected or await erasure. Each hit counts against the budget,
        and a query that finds nobody new counts as one person. A page ends early, with a cursor, when the budget is spent.

        A bad query or cursor gets 400. A field whose schema entry does not allow this search gets 422. So does a
        date that is not in the stored form, and a phone number that the node cannot read. `order` gets 503 if the node cannot sort in time.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Search" } }
      responses:
        "200":
          description: "One page of hits."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            Cloakroom-Withheld: { $ref: "#/components/headers/Cloakroom-Withheld" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Found" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/arrange:
    post:
      operationId: arrange
      tags: [search]
      summary: "Filter and sort up to 5000 pseudonyms by a field"
      description: |
        Needs the action `resolve` with the plain form, and returns only ids. The field can have any type but `json`,
        and needs no `search` in the schema. Every id counts against the budget. A repeated id is returned once, and an id
        that `contains` rejects is in no list.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Arrange" } }
      responses:
        "200":
          description: "The ids that match, in order, and those that could not be read."
          headers:
            Retry-After: { $ref: "#/components/headers/Retry-After" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Arranged" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/events:
    get:
      operationId: events
      tags: [events]
      summary: "Follow changes and erasures"
      description: |
        A stream of server-sent events (HTML Living Standard, 9.2), for `fetch` or `curl -N`. It names subjects in
        the grant's domains whose values changed or are gone, within a second after this node learns of it. It
        carries no values. It omits new subjects, because no cache can hold them yet.

        | event | data | meaning |
        |---|---|---|
        | `hello` | `{"lease_ms":3000}` | The first event. A read with the consistency `lease` is at most this old. |
        | `reset` | `{}` | Events were missed, or no cursor was given. Drop your cache. The stream is complete from here. |
        | `changes` | `{"erased":["<id>"],"changed":["<id>"],"at_ms":1500}` | `erased` were erased, or have expired. `changed` have new values, or one has expired. An id may repeat. |
        | `alive` | `{"at_ms":2500}` | Sent once a second when there is no other event. |

        `at_ms` is a time since the stream began. The stream has reported every erasure that any node acknowledged
        before that time, and every other change acknowledged `lease_ms` before it. While the node cannot promise
        this, it omits `at_ms` and sends no `alive`.

        A cache must follow two rules:

        - Choose how stale a value may be, and stop serving that long after the last `at_ms`. Count `at_ms` on your
          own clock, from when you sent the request.
        - Do not cache a read that began less than twice `lease_ms` after a `reset`, or after the last event about
          its subject.

        The last event's `id` is the cursor. It is opaque and reveals nothing about a person. Any node resumes from
        it if it still has the changes since then, and sends a `reset` otherwise. The node closes the connection
        after an hour, when it stops, when the caller's rights end, or when the caller reads nothing for ten
        seconds. Reconnect with the cursor.
      parameters:
        - { $ref: "#/components/parameters/LastEventID" }
        - { $ref: "#/components/parameters/Cursor" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The stream."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            text/event-stream: { schema: { type: string } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "429": { $ref: "#/components/responses/Rate" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/schema:
    get:
      operationId: getSchema
      tags: [schema]
      summary: "The fields and their rules"
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The schema."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Schema" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putSchema
      tags: [schema]
      summary: "Set the fields and their rules"
      description: |
        Send the whole schema. A field that you leave out is retired: it accepts no values, and only the
        report shows the stored ones, until they expire or are erased. Listing it with its `number` and
        without `retired` restores it, for seven days and unless its name was reused. `epoch` names the schema that you edited. If that is
        not the current one, the answer is 409. With `access.strict`, a shorter retention applies to stored
        values after 24 hours. Without it, it applies only to later writes.

        These changes would make stored values unusable, and get 422. `faults` gives the field's position and an
        alternative.

        - Changing a type, or lowering `max_bytes`.
        - Replacing all purposes of a field.
        - Listing a retired field again when it can no longer be restored.
        - Moving a name from one field to another in one change.

        The answer comes when every shard has the schema. From then on no node uses an older one. After a 504 the
        schema may be in force without having reached every node: get it and put it again.

        With `access.strict`, adding a purpose to a field, changing its retention, renaming, retiring or restoring it gets 409
        `approval-needed`. Put the same schema again after a second person has approved it.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Schema" } }
      responses:
        "200":
          description: "The schema now in force."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Schema" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/backup:
    get:
      operationId: getBackupState
      tags: [system]
      summary: "How far the backups of a memory-only cluster reach"
      description: "Needs the action `deposit` or `update`. A node of 0.12.0 answers 404."
      parameters:
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The state of the backups."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/BackupState" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: requestBackup
      tags: [system]
      summary: "Ask a memory-only cluster for a backup"
      description: "Needs the action `deposit` or `update`. It does not wait for the backup. A node takes one such request a second."
      parameters:
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The state of the backups."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/BackupState" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/token:
    get:
      operationId: lookUpToken
      tags: [system]
      summary: "What your own token may do"
      description: "Needs no action. A node of 0.12.0 answers 405."
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The token's principal and rights."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/TokenInfo" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: exchangeCode
      tags: [system]
      summary: "Exchange a single-use code for a token"
      description: |
        Send the code as the bearer token. Generate and store the new token first. A repeat with the same hash succeeds.
        A repeat with another hash gets 409 and alerts the operators.
      parameters:
        - name: Cloakroom-Token-Hash
          in: header
          required: true
          description: "The SHA-256 of the new token."
          schema: { type: string, pattern: "^sha256:[0-9a-f]{64}$" }
      responses:
        "200":
          description: "The token works."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Exchanged" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "409": { $ref: "#/components/responses/Conflict" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/OutcomeUnknown" }
  /v1/schema/preview:
    post:
      operationId: previewSchema
      tags: [schema]
      summary: "Count the stored values that a schema would retire or expire early"
      description: |
        This needs the same body and permission as `PUT /v1/schema`, and changes nothing. It lists each field whose retention
        would still have to be applied to stored values. Without `access.strict`, a change never applies to stored values.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Schema" } }
      responses:
        "200":
          description: "The counts."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/SchemaPreview" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "408": { $ref: "#/components/responses/SlowBody" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/MediaType" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/keys:
    get:
      operationId: getKeys
      tags: [system]
      summary: "Public signing keys, present and past"
      security: []
      responses:
        "200":
          description: "The keys."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Keys" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/sys/status:
    get:
      operationId: getStatus
      tags: [system]
      summary: "The operator's view of this node"
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The status."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Status" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /livez:
    get:
      operationId: livez
      tags: [system]
      summary: "Check that the process is alive"
      security: []
      responses:
        "200":
          description: "The process is alive."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Live" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    head:
      operationId: livezHead
      tags: [system]
      summary: "The same check as GET, without a body"
      security: []
      responses:
        "200":
          description: "As with GET."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        "400": { description: "As with GET." }
        "500": { description: "As with GET." }
        "503": { description: "As with GET." }
  /readyz:
    get:
      operationId: readyz
      tags: [system]
      summary: "Check that the node can serve"
      description: |
        The answer is 503 while no shard can serve at this node. `?verbose` shows whether each shard has a majority.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Verbose" }
      responses:
        "200":
          description: "The node can serve."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Ready" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    head:
      operationId: readyzHead
      tags: [system]
      summary: "The same check as GET, without a body"
      security: []
      parameters:
        - { $ref: "#/components/parameters/Verbose" }
      responses:
        "200":
          description: "As with GET."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        "400": { description: "As with GET." }
        "500": { description: "As with GET." }
        "503": { description: "As with GET." }
  /metrics:
    get:
      operationId: metrics
      tags: [system]
      summary: "Metrics in the Prometheus text format"
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Actor" }
        - { $ref: "#/components/parameters/ActorEncoded" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/RequestId" }
      responses:
        "200":
          description: "The metrics. A node that cannot check the token, such as a sealed one, shows only its state."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            text/plain: { schema: { $ref: "#/components/schemas/Metrics" } }
        "400": { $ref: "#/components/responses/Malformed" }
        "401": { $ref: "#/components/responses/Unauthenticated" }
        "403": { $ref: "#/components/responses/Denied" }
        "405": { $ref: "#/components/responses/MethodNotAllowed" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: "1 to 512 bytes of visible ASCII, or a workload's JWT of up to 4,096 bytes" }
  parameters:
    Id:
      name: id
      in: path
      required: true
      schema: { $ref: "#/components/schemas/Pseudonym" }
    Fields:
      name: fields
      in: query
      description: "Field names, as `fields=a,b` or `fields=a&fields=b`. The default is all granted fields. No other parameter is accepted."
      style: form
      explode: false
      schema: { type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: { $ref: "#/components/schemas/Name" } }
    Verbose:
      name: verbose
      in: query
      allowEmptyValue: true
      schema: { type: string, maxLength: 0 }
    Consistency:
      name: Cloakroom-Consistency
      in: header
      description: >-
        How fresh a read must be. The default is `linearizable` for a `GET` of one subject, and `lease` for all other calls.
        With `lease`, a read can miss the changes that other nodes took in the last three seconds, but no stored subject is `missing`.
      schema: { type: string, enum: [lease, linearizable] }
    Purpose:
      name: Cloakroom-Purpose
      in: header
      description: Why the caller asks; one of the schema's purposes.
      schema: { $ref: "#/components/schemas/Name" }
    Actor:
      name: Cloakroom-Actor
      in: header
      description: "The person on whose behalf the service calls, for the audit log: 1 to 256 bytes of UTF-8 without control characters. A grant can require it."
      schema: { type: string, minLength: 1, maxLength: 256 }
    ActorEncoded:
      name: Cloakroom-Actor-Encoded
      in: header
      description: "The actor in ASCII, encoded like a parameter of a URL: `j%C3%BCrgen`, with `+` for a space. It must not differ from Cloakroom-Actor. `%%` is reserved for the gateway, which adds the name under which the actor's budgets count."
      schema: { type: string, minLength: 1, maxLength: 768 }
    Index:
      name: Cloakroom-Index
      in: header
      description: "The opaque index that a write returned. A read or a PATCH then sees that write. An index that this cluster did not issue gets 400. An index from before its shard was reset is ignored."
      schema: { type: string, minLength: 1, maxLength: 1536 }
    LastEventID:
      name: Last-Event-ID
      in: header
      description: "The `id` of the last event seen. The stream resumes after it. Without it, the stream starts now."
      schema: { type: string, pattern: '^[A-Za-z0-9_-]+$', maxLength: 1536 }
    Cursor:
      name: cursor
      in: query
      description: "Replaces Last-Event-ID for clients that cannot set headers. No other parameter, such as a token, is accepted."
      schema: { type: string, pattern: '^[A-Za-z0-9_-]+$', maxLength: 1536 }
    Traceparent:
      name: traceparent
      in: header
      description: W3C Trace Context, version 00.
      schema: { type: string }
    RequestId:
      name: Cloakroom-Request-Id
      in: header
      description: |
        A random id for this request. The answer repeats it in the same header, also if it is an error or a stream.
        If an answer repeats another id, discard it and close the connection.
      schema: { type: string, pattern: '^[!-~]{1,64}$' }
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        Identifies this write. A repetition does nothing and gets the same answer, even after another write. Of the
        PUTs and PATCHes that other writes have followed, a shard remembers the latest 4,096. An older one is
        applied again if you repeat it without If-Match. The key may be enclosed in double quotes, which are not part of it.

        A repetition with another body gets 422 `idempotency`. It counts as one person against the read budget, unless it has
        sealed values, so it can get 429. After an erasure of one of the person's fields with a receipt, any body gets the first
        answer and writes nothing.
      schema: { type: string, pattern: '^[!-~]{1,255}$' }
    Drawn:
      name: Cloakroom-Drawn
      in: header
      description: |
        `at=UNIX_MS, age=MS`: when the client drew the Idempotency-Key and every id in this request at random, and how long
        before this attempt that was. The reports of the new people then list no gap from before that time. Never send it
        with a key or an id that may have been used before. A malformed value is ignored.
      schema: { type: string }
    IfMatch:
      name: If-Match
      in: header
      description: "The quoted version that the subject must still have. Lists are refused."
      schema:
        type: string
        x-go-type: string
        anyOf:
          - { type: string, pattern: '^"[0-9a-fA-F]{16}"$' }
          - { type: string, pattern: '^(W/)?"[0-9a-fA-F]{16}(-gzip|-br|-zstd)?"$', description: "The ETag as a compressing proxy rewrites it." }
          - { type: string, pattern: '^\*$', description: "Any version. Only for PATCH and DELETE." }
    IfAbsent:
      name: If-None-Match
      in: header
      description: "`*` creates the subject only if it does not exist. Otherwise the answer is 412."
      schema: { type: string, pattern: '^\*$' }
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: |
        ETags of earlier answers. The answer is not 304 if a value has expired since, if one of the named `fields`
        has no value, or if the grant or the purpose withholds or masks a field.
      schema: { type: string }
  headers:
    Cache-Control: { description: "The answer must not be cached.", required: true, schema: { type: string, const: no-store } }
    ETag: { description: "The quoted version.", required: true, schema: { type: string, pattern: '^"[0-9a-f]{16}"$' } }
    Cloakroom-Index: { description: "Opaque; give it to readers that must see this write.", schema: { type: string, minLength: 1, maxLength: 1536 } }
    Cloakroom-Renew:
      description: >-
        The returned fields whose life a write would extend by a tenth of their retention or more, separated by commas, or `-`
        if there are none. A list of over 128 bytes is cut, and ends with `*`. The header is absent beside `Cloakroom-Withheld`,
        for masked values, and at the browser listener.
      schema: { type: string, minLength: 1, maxLength: 130 }
    Cloakroom-Withheld:
      description: >-
        The fields that the request has named, and that the grant or the purpose does not cover, separated by commas.
        People may have values there, so do not take these fields for empty. A list of over 128 bytes is cut, and ends with `*`.
        The browser listener does not send this header.
      schema: { type: string, minLength: 1, maxLength: 130 }
    Retry-After: { description: "Seconds to wait.", schema: { type: string, pattern: '^[1-9][0-9]*$' } }
    Location: { description: "The path of the new subject.", required: true, schema: { type: string, pattern: '^/v1/subjects/' } }
    Allow: { description: "The allowed methods.", required: true, schema: { type: string } }
    WWW-Authenticate: { description: "The challenge of RFC 6750.", required: true, schema: { type: string, pattern: '^Bearer realm="cloakroom"' } }
  responses:
    Malformed:
      description: "The request is malformed; `detail` says where."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Unauthenticated:
      description: "No token, or an unknown, expired or revoked one."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        WWW-Authenticate: { $ref: "#/components/headers/WWW-Authenticate" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Denied:
      description: "Not covered by the grant (`denied`), or not for this purpose (`purpose`)."
      headers:
        WWW-Authenticate: { $ref: "#/components/headers/WWW-Authenticate" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    NotFound:
      description: "No such subject (`not-found`), or no such resource (`no-route`)."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    MethodNotAllowed:
      description: "The resource does not support this method."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Allow: { $ref: "#/components/headers/Allow" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    SlowBody:
      description: "The body did not arrive in time. The node closes the connection."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Conflict:
      description: "The subject is erased or awaits erasure (`erased`), or is under a legal hold (`held`), its source is blocked (`blocked`), another person has this value of a unique field (`value-taken`), the request conflicts with another write (`conflict`), or it waits for a second person (`approval-needed`)."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Version:
      x-go-name: VersionConflict # Version is also a schema
      description: "The version in If-Match is no longer current, or `If-None-Match: *` found a subject."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    TooLarge:
      description: "The body, a subject, or a list in the body is too large."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    MediaType:
      description: "The body must be JSON in UTF-8, not compressed."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Unprocessable:
      description: "The body does not fit the schema (`schema`, with `faults`), the id is not a version-4 UUID (`not-random-id`), or the key was used with another body (`idempotency`)."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Rate:
      description: "Too many requests (`rate`), or more people than the caller's budget allows (`budget`). Retry-After can be as long as the budget's window."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Internal:
      description: "The node failed. An operator can look up the cause by `request`."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Unavailable:
      description: "The node cannot serve the request now. Nothing was done."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    OutcomeUnknown:
      description: "It may or may not have been done; retry with the same Idempotency-Key."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
  schemas:
    Pseudonym:
      type: string
      format: uuid
      x-go-type: string # a UUID type would lose the caller's capitals
      pattern: '^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-4[0-9a-fA-F]{3}-[89abAB][0-9a-fA-F]{3}-[0-9a-fA-F]{12}$'
      description: "A version-4 UUID (RFC 9562). Another UUID version gets 422, and any other text 400."
    Version: { type: string, pattern: '^[0-9a-f]{16}$', description: "Opaque. Versions have no order." }
    Name:
      type: string
      minLength: 1
      maxLength: 64
      pattern: "^[!#-&(-+\\--\\[\\]-~]+$"
      description: Visible ASCII without quotes, comma and backslash.
    Deposit:
      type: object
      additionalProperties: false
      required: [fields]
      properties:
        domain: { $ref: "#/components/schemas/Name" }
        ttl: { $ref: "#/components/schemas/TTL" }
        provisional: { $ref: "#/components/schemas/Provisional" }
        take_over: { $ref: "#/components/schemas/TakeOver" }
        fields: { $ref: "#/components/schemas/Values" }
    TakeOver:
      type: boolean
      description: "With `false`, a unique value that a provisional person has gets `value-taken` too."
    Provisional:
      description: |
        The new person expires unless `POST /v1/subjects/claim` names them in time: within seven days for `true`, or within a
        duration from `1s` to `90d`. Until then, any write in their domain can take over their unique values. It
        cannot be combined with `ttl`. A `PUT` gets 409 if it has this member and the person is not provisional, or if it lacks it and the person is provisional.
      oneOf:
        - { type: boolean }
        - { $ref: "#/components/schemas/Duration" }
    Claim:
      type: object
      additionalProperties: false
      required: [ids]
      properties:
        ids: { type: array, minItems: 1, maxItems: 1000, items: { $ref: "#/components/schemas/Pseudonym" } }
    Claimed:
      type: object
      additionalProperties: false
      required: [claimed, value_taken, missing, unavailable]
      properties:
        claimed: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "Claimed now or earlier, or never provisional." }
        value_taken: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "Claimed too, but another write took over a unique value. Every claim reports this until the person gets a new value." }
        missing: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "Unknown, expired, erased or in another domain." }
        unavailable: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "Repeat the claim for these." }
    Source:
      type: object
      additionalProperties: false
      required: [issuer, subject]
      properties:
        issuer:
          type: string
          minLength: 1
          maxLength: 255
          description: "The identity provider, at most 255 bytes."
          examples: ["https://login.example.org"]
        subject:
          type: string
          minLength: 1
          maxLength: 1024
          description: "What the issuer calls the person, at most 1024 bytes."
          examples: ["248289761001"]
    SourceInDomain:
      type: object
      additionalProperties: false
      required: [issuer, subject]
      properties:
        issuer:
          type: string
          minLength: 1
          maxLength: 255
          description: "The identity provider, at most 255 bytes."
          examples: ["https://login.example.org"]
        subject:
          type: string
          minLength: 1
          maxLength: 1024
          description: "What the issuer calls the person, at most 1024 bytes."
          examples: ["248289761001"]
        domain: { $ref: "#/components/schemas/Name" }
    Upsert:
      type: object
      additionalProperties: false
      required: [issuer, subject, fields]
      properties:
        issuer:
          type: string
          minLength: 1
          maxLength: 255
          description: "The identity provider, at most 255 bytes."
          examples: ["https://login.example.org"]
        subject:
          type: string
          minLength: 1
          maxLength: 1024
          description: "What the issuer calls the person, at most 1024 bytes."
          examples: ["248289761001"]
        domain: { $ref: "#/components/schemas/Name" }
        ttl: { $ref: "#/components/schemas/TTL" }
        fields: { $ref: "#/components/schemas/Values" }
    Duration:
      type: string
      pattern: '^-?([0-9]{1,10}y)?([0-9]{1,10}w)?([0-9]{1,10}d)?([0-9]{1,10}h)?([0-9]{1,10}m)?([0-9]{1,10}s)?$'
      minLength: 2
      description: Years of 365 days, weeks, days, hours, minutes, seconds.
      examples: [8760h, 30d, 1h30m]
    TTL:
      description: |
        How long to keep values, from now: one duration for all fields, or one for each named field. Other fields
        are kept as long as the schema allows. A ttl gets 422 if it exceeds `max_retention` or a hundred years, or
        is not positive (0s, -1h). It counts from the shard's clock if that is ahead of the node's.

        A subject lives as long as its longest-lived value. A PATCH extends the subject's expiry, unless it has no ttl and only corrects
        values whose retention counts from collection, and has not become longer since.
        An expired value is hidden immediately, by the shard's clock, and wiped at least an hour later.
        Repeating a write with the same Idempotency-Key does not move the expiry.
      oneOf:
        - { $ref: "#/components/schemas/Duration" }
        - type: object
          maxProperties: 64
          propertyNames: { $ref: "#/components/schemas/Name" }
          additionalProperties: { $ref: "#/components/schemas/Duration" }
      examples: [8760h, { email: 24h }]
    Values:
      x-go-type: "map[string]any"
      type: object
      maxProperties: 64
      propertyNames: { $ref: "#/components/schemas/Name" }
      additionalProperties: { type: [string, object, array, number, boolean, "null"], additionalProperties: true }
      description: "Values by field name, at most 64 KiB in total. In a request, null means no value. No answer has null."
    Changes:
      x-go-type: "map[string]any"
      type: object
      maxProperties: 64
      propertyNames: { $ref: "#/components/schemas/Name" }
      additionalProperties: { type: [string, object, array, number, boolean, "null"], additionalProperties: true }
    Patch:
      type: object
      additionalProperties: false
      required: [fields]
      properties:
        fields: { $ref: "#/components/schemas/Changes" }
        ttl: { $ref: "#/components/schemas/TTL" }
        from:
          description: |
            A provisional person who has these values. The node writes them first, unique ones too, and then removes these fields
            from that person. After a 504 both may have them, so repeat the call, and do not claim that person meanwhile. The
            node ignores anybody who is not provisional. A browser grant gets 403.
          $ref: "#/components/schemas/Pseudonym"
    Check:
      type: object
      additionalProperties: false
      required: [subjects]
      properties:
        issuer: { type: string, minLength: 1, maxLength: 255, description: "Required if an item has `subject`." }
        subjects:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            x-go-type-name: CheckItem
            type: object
            additionalProperties: false
            minProperties: 1
            properties:
              id: { $ref: "#/components/schemas/Pseudonym" }
              subject: { type: string, minLength: 1, maxLength: 1024, description: "What the issuer calls the person." }
    Ties:
      type: object
      additionalProperties: false
      required: [issuer, subjects]
      properties:
        issuer: { type: string, minLength: 1, maxLength: 255 }
        subjects:
          type: array
          minItems: 1
          maxItems: 10000
          items:
            x-go-type-name: TieItem
            type: object
            additionalProperties: false
            required: [id, subject]
            properties:
              id: { $ref: "#/components/schemas/Pseudonym" }
              subject: { type: string, minLength: 1, maxLength: 1024, description: "What the issuer calls the person." }
    TieResults:
      type: object
      required: [tied]
      properties:
        tied: { type: array, items: { type: boolean } }
    CheckResults:
      type: object
      required: [states]
      properties:
        states:
          type: array
          items:
            type: string
            description: |
              The first of these states that applies. `stored`: the id has a person, who may be restricted, or expired and not yet wiped.
              `erased`: the id was erased. `blocked`: the source is blocked. `restricted`: the source belongs to a person
              with a restriction, an objection or a scheduled erasure. Otherwise `absent`, as is an id outside the grant's domains.
    Batch:
      type: object
      additionalProperties: false
      required: [subjects]
      properties:
        if_absent:
          type: boolean
          description: "Only create. An item whose id has a subject gets the problem `version`."
        keep_omitted:
          type: boolean
          description: "A stored subject keeps the fields that its item leaves out. Nodes of 0.12.0 refuse this member."
        subjects:
          type: array
          minItems: 1
          maxItems: 10000
          items:
            x-go-type-name: BatchItem
            type: object
            additionalProperties: false
            required: [fields]
            properties:
              id: { $ref: "#/components/schemas/Pseudonym" }
              domain: { $ref: "#/components/schemas/Name" }
              ttl: { $ref: "#/components/schemas/TTL" }
              provisional: { $ref: "#/components/schemas/Provisional" }
              take_over: { $ref: "#/components/schemas/TakeOver" }
              fields: { $ref: "#/components/schemas/Values" }
    Deposited:
      type: object
      additionalProperties: false
      required: [id, version]
      properties:
        id: { $ref: "#/components/schemas/Pseudonym" }
        version: { $ref: "#/components/schemas/Version" }
    BatchResults:
      type: object
      additionalProperties: false
      required: [results]
      properties:
        results:
          type: array
          items:
            oneOf:
              - { $ref: "#/components/schemas/Deposited" }
              - type: object
                additionalProperties: false
                required: [id, problem]
                properties:
                  id: { $ref: "#/components/schemas/Pseudonym" }
                  problem:
                    type: object
                    additionalProperties: false
                    required: [type, title, status]
                    properties:
                      type: { $ref: "#/components/schemas/ProblemType" }
                      title: { type: string }
                      status: { type: integer }
    Subject:
      type: object
      additionalProperties: false
      required: [id, version, fields]
      properties:
        id: { $ref: "#/components/schemas/Pseudonym" }
        version: { $ref: "#/components/schemas/Version" }
        fields: { $ref: "#/components/schemas/Values" }
    Resolve:
      type: object
      additionalProperties: false
      required: [ids, fields]
      if: { required: [partial], properties: { partial: { const: true } } }
      else:
        type: object
        properties:
          ids: { type: array, minItems: 1, maxItems: 1000, items: { $ref: "#/components/schemas/Pseudonym" } }
      properties:
        ids:
          type: array
          description: "1 to 1000 pseudonyms. With `partial`, up to 4000 entries of any kind."
          items: { type: [string, number, "null"] }
          x-go-type: "[]string"
        fields: { type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: { $ref: "#/components/schemas/Name" } }
        form:
          type: string
          enum: [plain, masked]
          description: |
            The default is the least masked form that the grant allows. A masked value keeps its type and little else:
            `A***`, `a***@***.org`. In an object, member names stay, strings become `***`, numbers 0 and booleans
            false.
        purpose: { $ref: "#/components/schemas/Name" }
        partial_budget:
          type: boolean
          description: "If a budget has no room for all ids, do not answer 429. Resolve the ids that the budget has already counted and the first new ones that fit, and list the others in `over_budget`."
        partial:
          type: boolean
          description: |
            Answer the valid ids and list the other entries in `invalid`. The answer spells each id as the request
            did. `ids` may be empty, and only distinct pseudonyms count towards the limit of 1000.
    Resolved:
      type: object
      additionalProperties: false
      required: [subjects, missing]
      properties:
        subjects:
          type: object
          propertyNames: { $ref: "#/components/schemas/Pseudonym" }
          additionalProperties: { $ref: "#/components/schemas/Values" }
        values:
          type: array
          description: "Only with `Prefer: ordered`. It has one element for each id of the request, and `subjects` is empty. The element is `null` if the id is `missing` or `unavailable`."
          x-go-type: "[]map[string]any"
          items: { oneOf: [{ $ref: "#/components/schemas/Values" }, { type: "null" }] }
        missing: { type: array, items: { $ref: "#/components/schemas/Pseudonym" } }
        unavailable: { type: array, minItems: 1, items: { $ref: "#/components/schemas/Pseudonym" } }
        over_budget: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "Present only with `partial_budget`. If it is not empty, `Retry-After` says when these may fit. A request that can never fit gets no such header." }
        invalid: { type: array, items: { $ref: "#/components/schemas/InvalidId" }, description: "Present only with `partial`." }
    Search:
      type: object
      description: "Give either `equals` or `contains`. With `order` you may give neither, which lists everybody who has a value in `field`. That needs `search: partial`, as `contains` does."
      additionalProperties: false
      required: [field]
      if: { required: [equals] }
      then: { not: { required: [contains] } }
      else: { anyOf: [{ required: [contains] }, { required: [order] }] }
      properties:
        field:
          description: "Without `equals`, this can be a list. Every word must then occur in one of the fields."
          x-go-type: any # a union type would refuse a plain string
          oneOf:
            - { $ref: "#/components/schemas/Name" }
            - { type: array, minItems: 1, maxItems: 4, uniqueItems: true, items: { $ref: "#/components/schemas/Name" } }
        equals: { type: string, minLength: 1, description: "The whole value. Case is ignored, and accents count. The field needs `search` or `unique`." }
        contains: { $ref: "#/components/schemas/Words" }
        order: { type: string, enum: [ascending, descending], description: "Sort the hits as `arrange` does, but break ties in an arbitrary, stable way." }
        order_by:
          description: "The fields to sort by, which the grant must cover. The default is `field`. Needs `order`."
          x-go-type: any
          oneOf:
            - { $ref: "#/components/schemas/Name" }
            - { type: array, minItems: 1, maxItems: 4, uniqueItems: true, items: { $ref: "#/components/schemas/Name" } }
        locale: { $ref: "#/components/schemas/Locale" }
        limit: { type: integer, minimum: 1, maximum: 1000, description: "The most hits on this page. The default is 20." }
        fields: { type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: { $ref: "#/components/schemas/Name" }, description: "Also return these values of each hit." }
        include_hidden:
          type: boolean
          description: |
            Also find people who have objected, are restricted or await erasure. Needs `equals` and the action `rights`, and takes
            neither `fields` nor `order`. Without `domain`, it returns one pseudonym for each person of the grant's domains. It is
            audited as `search-hidden`.
        cursor: { type: string, description: "From the previous page of the same search by the same caller. It works at any node." }
        domain: { $ref: "#/components/schemas/Name" }
        purpose: { $ref: "#/components/schemas/Name" }
    Locale:
      type: string
      minLength: 1
      maxLength: 64
      description: "A BCP 47 tag such as `sv-SE` or `de-u-co-phonebk`. An unknown language gets 400. The default is Unicode's root order. Needs `order`."
    Words:
      type: string
      minLength: 1
      maxLength: 1024
      description: "Every word must occur in the value. Case, accents and punctuation are ignored. A search for punctuation alone gets 400 if it finds nobody. At most 1024 bytes. A search needs at least 2 characters, or one such as 王, and a field with `search: partial`."
    Found:
      type: object
      additionalProperties: false
      required: [ids, complete]
      properties:
        ids: { type: array, items: { $ref: "#/components/schemas/Pseudonym" }, description: "In the `order` of the request, or in an arbitrary but stable one." }
        complete:
          type: boolean
          description: |
            False if a shard was unreachable, still being indexed or possibly lost. It then stays false on the later
            pages. Also false if the time for this page ran out; then there is a cursor.
        states:
          type: array
          items: { type: string }
          description: "With `include_hidden`, for each of `ids` the first that applies of `erasure-scheduled`, `restricted`, `objected` and `stored`."
        cursor: { type: string, description: "Present if more hits may follow, and on every full page." }
        subjects:
          type: object
          description: "Present if the request has `fields`."
          propertyNames: { $ref: "#/components/schemas/Pseudonym" }
          additionalProperties: { $ref: "#/components/schemas/Values" }
    Arrange:
      type: object
      additionalProperties: false
      required: [ids, field]
      properties:
        ids: { type: array, minItems: 1, maxItems: 5000, items: { $ref: "#/components/schemas/Pseudonym" } }
        field: { $ref: "#/components/schemas/Name" }
        contains: { $ref: "#/components/schemas/Words" }
        order:
          type: string
          enum: [ascending, descending]
          description: |
            Sorting follows the Unicode Collation Algorithm, compares the first 256 bytes, puts people without a value
            last, and breaks ties by id. Without `order`, the given order stays.
        locale: { $ref: "#/components/schemas/Locale" }
        purpose: { $ref: "#/components/schemas/Name" }
    Arranged:
      type: object
      additionalProperties: false
      required: [ids, missing]
      properties:
        ids: { type: array, items: { $ref: "#/components/schemas/Pseudonym" } }
        missing: { type: array, items: { $ref: "#/components/schemas/Pseudonym" } }
        unavailable: { type: array, minItems: 1, items: { $ref: "#/components/schemas/Pseudonym" } }
    BrowserGrant:
      type: object
      additionalProperties: false
      required: [fields, origin]
      properties:
        ids: { type: array, minItems: 1, maxItems: 4000, items: { $ref: "#/components/schemas/Pseudonym" }, description: "A grant to read takes up to 1000 distinct pseudonyms. A grant to write takes one, or omits this member for a new person." }
        fields: { type: array, minItems: 1, maxItems: 64, items: { $ref: "#/components/schemas/Name" } }
        origin: { type: string, maxLength: 128, description: "The page's origin as a browser sends it, such as `https://shop.example`." }
        form: { type: string, enum: [plain, masked], description: "Only for a grant to read. The default is the least masked form that the caller's grant allows." }
        ttl: { type: string, default: 2m, description: "From `1s` to `10m`. The grant expires sooner if the caller's token does." }
        write: { type: boolean, description: "Store the fields of one person, and read nothing. A grant for a new person needs `provisional`. It writes until the claim, or only once with `false`." }
        provisional: { $ref: "#/components/schemas/Provisional" }
        domain: { $ref: "#/components/schemas/Name" }
        purpose: { $ref: "#/components/schemas/Name" }
        partial_budget: { type: boolean, description: "Issue the grant even if a budget has no room for all ids. Its resolves are charged again." }
    Granted:
      type: object
      additionalProperties: false
      required: [grant, expires]
      properties:
        grant: { type: string, maxLength: 512 }
        expires: { type: string, format: date-time }
        id: { $ref: "#/components/schemas/Pseudonym" }
    InvalidId:
      type: object
      additionalProperties: false
      required: [position, reason]
      properties:
        position: { type: integer, minimum: 0, description: "The entry's index in `ids`, from 0." }
        reason:
          type: string
          enum: [malformed, malformed-id, not-random-id]
          description: "The entry is not a string, not a UUID, or not a version-4 UUID."
    Receipt:
      type: object
      additionalProperties: false
      required: [receipt, signed, signature, key]
      description: |
        To verify, look up `key` in GET /v1/keys and check the Ed25519 signature over the text
        `cloakroom/v1/erasure-receipt`, a zero byte, and the bytes of `signed`. `receipt` shows what `signed` says.
        If it has a `history`, that must be the key's.
      properties:
        receipt:
          type: object
          additionalProperties: false
          required: [format, cluster, id, erased, version, statement]
          properties:
            format: { type: integer, const: 1 }
            cluster: { type: string, pattern: '^[0-9a-f]{32}$' }
            history: { $ref: "#/components/schemas/History" }
            id: { $ref: "#/components/schemas/Pseudonym" }
            erased: { type: string, format: date-time, description: "The time of the erasure, by the shard's clock." }
            version: { $ref: "#/components/schemas/Version" }
            statement: { type: string, const: no longer served }
            blocked_sources: { type: integer, minimum: 0, description: "Only if the erasure had block_source." }
            unknown: { type: boolean, description: "No person was found under this id, and its shard has a loss that no operator has accepted. The person may remain under another pseudonym." }
        signed: { type: string, contentEncoding: base64 }
        signature: { type: string, contentEncoding: base64, description: "64 bytes." }
        key: { $ref: "#/components/schemas/KeyID" }
    FilesReceipt:
      type: object
      additionalProperties: false
      required: [receipt, signed, signature, key]
      description: "Verified like a Receipt, with the text `cloakroom/v1/files-receipt`."
      properties:
        receipt:
          type: object
          additionalProperties: false
          required: [format, cluster, id, erased, version, statement, stated]
          properties:
            format: { type: integer, const: 1 }
            cluster: { type: string, pattern: '^[0-9a-f]{32}$' }
            history: { $ref: "#/components/schemas/History" }
            id: { $ref: "#/components/schemas/Pseudonym" }
            erased: { type: string, format: date-time }
            version: { $ref: "#/components/schemas/Version" }
            statement: { type: string, const: gone from the files of the cluster }
            stated: { type: string, format: date-time, description: "The time of this request, by the node's clock." }
            backups: { type: string, enum: [gone from the reported backups, may be in a reported backup], description: "Covers the folders of `backup save --max-age`, as that command has reported them. Absent if there is none." }
            backups_until: { type: string, format: date-time, description: "The backups from before the erasure are due to be deleted by then. Absent if they are gone, overdue, or kept beyond the maximum age, or if their job has stopped." }
        signed: { type: string, contentEncoding: base64 }
        signature: { type: string, contentEncoding: base64 }
        key: { $ref: "#/components/schemas/KeyID" }
    FieldsReceipt:
      type: object
      additionalProperties: false
      required: [receipt, signed, signature, key]
      description: "Verified like a Receipt, with the text `cloakroom/v1/fields-receipt`."
      properties:
        receipt:
          type: object
          additionalProperties: false
          required: [format, cluster, id, erased, version, statement, fields]
          properties:
            format: { type: integer, const: 1 }
            cluster: { type: string, pattern: '^[0-9a-f]{32}$' }
            history: { $ref: "#/components/schemas/History" }
            id: { $ref: "#/components/schemas/Pseudonym" }
            erased: { type: string, format: date-time, description: "When the erasure was confirmed, by the node's clock." }
            version: { $ref: "#/components/schemas/Version" }
            statement: { type: string, const: fields no longer served }
            fields: { type: array, items: { type: string } }
            retired_not_erased: { type: array, items: { type: string }, description: "The retired fields that had a requested name, but that the grant does not cover. They are listed whether or not they have a value." }
        signed: { type: string, contentEncoding: base64 }
        signature: { type: string, contentEncoding: base64 }
        key: { $ref: "#/components/schemas/KeyID" }
    Block:
      type: object
      required: [blocked]
      properties:
        blocked: { type: boolean }
    FlagChange:
      type: object
      additionalProperties: false
      description: "true sets a flag and false clears it. The keys of the objects are purposes, or `*` for all."
      properties:
        restrictions: { type: object, additionalProperties: { type: boolean } }
        objections: { type: object, additionalProperties: { type: boolean } }
        hold: { type: boolean }
    Flags:
      type: object
      required: [restrictions, objections, hold]
      description: "The objects say for each purpose since when its flag has applied."
      properties:
        restrictions: { type: object, additionalProperties: { type: string, format: date-time } }
        objections: { type: object, additionalProperties: { type: string, format: date-time } }
        hold: { type: boolean }
        hold_since: { type: string, format: date-time }
        erase_at: { type: string, format: date-time, description: "When a scheduled erasure is due." }
    ErasureStatus:
      type: object
      required: [id, state]
      properties:
        id: { $ref: "#/components/schemas/Pseudonym" }
        state: { type: string, description: "`none`, `scheduled`, `cancelled` or `erased`." }
        erase_at: { type: string, format: date-time }
        held: { type: boolean, description: "The erasure waits for the end of a legal hold." }
        receipt: { $ref: "#/components/schemas/Receipt" }
        value_taken: { type: boolean, description: "After a cancellation: the subject lacks a unique value, which another subject has taken over." }
        sources_taken: { type: boolean, description: "After a cancellation: the subject has no source, because another subject has taken one over." }
        unknown: { type: boolean, description: "The erasure is scheduled, but nobody is stored under the pseudonym. A cluster of `up --memory-only` may have lost them." }
        blocked_sources: { type: integer, description: "After `block_source`: how many sources are blocked." }
        scheduled_at: { type: string, format: date-time, description: "Only in the list of scheduled erasures." }
    Report:
      type: object
      required: [id, version, fields, made, state, form, about, withheld, flags, seen_by, gaps]
      properties:
        id: { $ref: "#/components/schemas/Pseudonym" }
        version: { $ref: "#/components/schemas/Version" }
        fields: { $ref: "#/components/schemas/Values" }
        made: { type: string, format: date-time }
        state: { type: string, description: "`stored`, `expired`, `erasure-scheduled` or `erased`." }
        erased: { type: string, format: date-time }
        form: { type: string, description: "`plain` or `masked`." }
        about: { type: object, additionalProperties: { $ref: "#/components/schemas/FieldReport" } }
        withheld: { type: array, items: { type: string }, description: "Fields that the grant or the purpose does not cover." }
        flags: { $ref: "#/components/schemas/Flags" }
        seen_by: { type: array, items: { $ref: "#/components/schemas/SeenBy" } }
        gaps: { type: array, items: { type: string }, description: "Why seen_by may be incomplete." }
    FieldReport:
      type: object
      required: [purposes]
      properties:
        purposes: { type: array, items: { type: string } }
        since: { type: string, format: date-time, description: "When the value was collected, if that was recorded." }
        expires: { type: string, format: date-time }
        expired: { type: boolean, description: "The value has expired, and is kept only because of a legal hold." }
        retired: { type: boolean, description: "The field is retired. If another field has its name, a dot and its number follow the name." }
    SeenBy:
      type: object
      required: [principal, purpose, fields, first, last]
      properties:
        principal: { type: string }
        purpose: { type: string, description: "Empty if the reads named none." }
        fields: { type: array, items: { type: string } }
        first: { type: string, format: date-time }
        last: { type: string, format: date-time }
    FilesPending:
      type: object
      additionalProperties: false
      required: [nodes_missing]
      properties:
        nodes_missing: { type: integer, minimum: 1, description: "Nodes that held a copy and have not reported yet." }
    Loss:
      type: object
      additionalProperties: false
      required: [shard, had, kept, stopped]
      properties:
        shard: { type: integer }
        had: { type: integer, description: "The number of subjects last reported to the directory." }
        kept: { type: integer, description: "The number of subjects in the copy that the shard recovered from." }
        stopped: { type: boolean, description: "The shard has permanently lost its majority and serves nothing." }
        from: { type: string, format: date-time, description: "With `until`: earlier writes are not missing. Absent if any write may be." }
        until: { type: string, format: date-time, description: "Later writes are not missing. Only for a shard that was lost in memory." }
    SchemaPreview:
      type: object
      required: [fields, estimated]
      properties:
        estimated: { type: boolean, description: "The numbers come from a sample." }
        fields: { type: array, items: { $ref: "#/components/schemas/FieldPreview" } }
        longer: { type: array, items: { $ref: "#/components/schemas/LongerPreview" }, description: "The fields whose retention the schema makes longer." }
        retired: { type: array, items: { $ref: "#/components/schemas/RetirePreview" }, description: "The live fields that the schema retires." }
        restorable: { type: array, items: { $ref: "#/components/schemas/RestorableField" }, description: "The retired fields that the schema could restore, but does not." }
        index: { $ref: "#/components/schemas/IndexPreview" }
    IndexPreview:
      type: object
      description: "The record memory that the schema adds to the search index. Absent if it adds none."
      required: [bytes]
      properties:
        bytes: { type: integer, description: "At least so much, on the node with the most replicas." }
        no_room: { type: array, items: { type: string }, description: "The nodes that have too little left." }
    LongerPreview:
      type: object
      description: "Stored values keep their expiry until they are written again."
      required: [name, kept]
      properties:
        name: { type: string }
        purposes: { type: array, items: { type: string }, description: "The field's purposes. A renewal reads with one of them." }
        kept: { type: integer, description: "Values that expire before the new retention would end them." }
        first: { type: string, format: date-time, description: "When the first of them expires." }
        uncounted: { type: boolean, description: "A shard did not answer, so `kept` is 0." }
        ttl: { type: string, description: "If present, a write renews a value only with this `ttl`." }
    RetirePreview:
      type: object
      required: [name, stored]
      properties:
        name: { type: string }
        stored: { type: integer, description: "Values that have not expired." }
        restore_until: { type: string, format: date-time, description: "Absent if the retiring cannot be undone." }
    RestorableField:
      type: object
      required: [name, number, restore_until]
      properties:
        name: { type: string }
        number: { type: integer }
        restore_until: { type: string, format: date-time }
        reused: { type: boolean, description: "The schema gives the name to another field, after which this one cannot be restored." }
    FieldPreview:
      type: object
      required: [name, from, stored, shortened, hidden]
      properties:
        name: { type: string }
        from: { type: string, format: date-time, description: "When the retention starts to apply to stored values." }
        stored: { type: integer, description: "Values that have not expired." }
        shortened: { type: integer, description: "How many of the `stored` values would expire earlier." }
        hidden: { type: integer, description: "How many of the `shortened` values would expire at `from`." }
    Schema:
      type: object
      additionalProperties: false
      required: [fields]
      properties:
        epoch: { type: integer, minimum: 0, description: "Counts schema changes. In a PUT, the epoch of the schema that you edited." }
        fields: { type: array, maxItems: 64, items: { $ref: "#/components/schemas/Field" } }
    Field:
      type: object
      additionalProperties: false
      required: [name, type, purposes, max_retention]
      properties:
        number: { type: integer, minimum: 0, description: "The field's permanent id. If a PUT omits it, an existing name keeps its number and a new one gets the next." }
        name: { type: string, pattern: '^[a-z][a-z0-9_]{0,63}$' }
        type: { type: string, enum: [text, email, phone, date, json, sealed], description: "Never changes. A value of the type `sealed` is the base64 that a client has encrypted (use/protection.md)." }
        protection:
          type: string
          enum: [slow]
          description: |
            Each value gets a key of its own from a memory-hard derivation. One call then takes at most 16 such values, or
            gets 422, and gets 503 `overloaded` if too many are waiting. Only for a new field without search, and it never
            changes.
        kdf:
          type: object
          additionalProperties: false
          description: "The derivation for the next values of a slow field. If you leave it out, a field keeps its own, and a new one gets Argon2id with 19 MiB and 2 passes."
          properties:
            algorithm: { type: string, enum: [argon2id, scrypt] }
            memory_mib: { type: integer, minimum: 8, maximum: 64, description: "For scrypt a power of two, by default 32." }
            passes: { type: integer, minimum: 1, maximum: 4, description: "For scrypt its parameter p, by default 1." }
        purposes: { type: array, minItems: 1, items: { type: string, pattern: '^[a-z][a-z0-9_.-]{0,63}$' } }
        retention_from:
          type: string
          enum: [collection, last_write]
          description: |
            Whether the retention counts from the field's first value or from its last write. If you leave it out, a
            field keeps its setting, and a new one gets `last_write`. An answer without it means `last_write`.
        max_retention: { type: string, description: "How long a value may be kept. A PUT also takes d, w and y (365 days). It refuses 6m, which looks like months: write 182d, or 6m0s for minutes.", examples: [8760h, 2y] }
        max_bytes: { type: integer, description: "The size limit of one value, which can never shrink. If omitted, an existing field keeps its limit and a new one gets the type's." }
        lines: { type: boolean, description: "Values of this text field may hold line breaks, LF or CR LF. It cannot be turned off again." }
        search: { type: string, enum: [exact, partial], description: "`exact` allows a search with `equals`, and `partial` also one with `contains`. Leaving it out turns it off." }
        unique:
          type: boolean
          description: |
            A write of a value that another person has gets 409 `value-taken`. It is for text, email and phone, implies
            an exact search. If duplicates exist, turning it on gets 422, with their number if the caller may search the field or
            may not write it. Leaving it out turns it off.
        compare:
          type: string
          enum: [canonical, none]
          description: |
            With `canonical`, `unique` and `equals` also ignore invisible characters, widths, extra spaces, and whether a domain is in
            Punycode. It is for text and email. Turning it on gets 422 if a unique field would have
            duplicates. `none` turns it off, and no answer has that value. If you leave it out, a field that becomes
            unique gets `canonical`, and any other keeps its setting.
        region: { type: string, pattern: "^[A-Z]{2}$", description: "The country of a phone field, such as DE. Writes and searches then take the national form, and the node stores E.164. Leaving it out turns it off." }
        retired: { type: boolean, description: "The field no longer accepts values." }
    Exchanged:
      type: object
      additionalProperties: false
      required: [principal]
      properties:
        principal: { type: string }
    BackupState:
      type: object
      additionalProperties: false
      required: [memory_only, has_backups, saved, restarts]
      properties:
        memory_only: { type: boolean, description: "The nodes keep people only in memory. Otherwise the other members are false or 0." }
        has_backups: { type: boolean, description: "A node loads backups, or a job saves them." }
        saved: { type: integer, description: "Grows with each backup. Once it has reached a request's `requested`, a backup has every earlier write." }
        requested: { type: integer, description: "Only in the answer to a request, if the cluster has backups." }
        restarts: { type: integer, description: "Grows when a shard is lost. If it has changed since your first write, writes may be missing." }
    TokenInfo:
      type: object
      additionalProperties: false
      required: [principal, actions, fields, require_actor]
      properties:
        principal: { type: string }
        actions: { type: array, items: { type: string }, description: "The grant's actions, without those that strict access takes away." }
        fields: { type: array, items: { type: string }, description: "The live fields that the grant covers." }
        require_actor: { type: boolean, description: "Calls about people must name an actor." }
    Keys:
      type: object
      additionalProperties: false
      required: [keys]
      properties:
        history: { $ref: "#/components/schemas/History" }
        keys:
          type: array
          description: "Each key is listed for the present history and for those that led to it, with another id in each."
          items:
            type: object
            additionalProperties: false
            required: [id, algorithm, key, not_before]
            properties:
              id: { $ref: "#/components/schemas/KeyID" }
              history: { $ref: "#/components/schemas/History" }
              algorithm: { type: string, const: Ed25519 }
              key: { type: string, contentEncoding: base64, description: "32 bytes." }
              not_before: { type: string, format: date-time }
        compromised:
          type: array
          description: "Former keys that were stolen. Whoever stole them can sign receipts too, with any date."
          items:
            type: object
            additionalProperties: false
            required: [id, algorithm, key, not_before]
            properties:
              id: { $ref: "#/components/schemas/KeyID" }
              history: { $ref: "#/components/schemas/History" }
              algorithm: { type: string, const: Ed25519 }
              key: { type: string, contentEncoding: base64, description: "32 bytes." }
              not_before: { type: string, format: date-time }
    History: { type: string, pattern: '^[0-9a-f]{32}$', description: "Names a history of the cluster. Each restore and each recovery begins a new one. The first has the cluster's id." }
    KeyID: { type: string, pattern: '^[0-9a-f]{16}$' }
    Status:
      type: object
      description: "Sizes are in bytes. The status says nothing about any individual subject."
      required: [version, go, cluster, nodes, ready, recovery, subjects, erased, schema_epoch, keyring_version, memory, arena, pool, audit, node, clock_skew, view_ms, directory, shards, ledger]
      properties:
        version: { type: string }
        go: { type: string }
        cluster: { type: string, description: "The cluster id, 32 hex digits." }
        node: { type: string, description: "This node's name." }
        nodes:
          type: array
          description: The registered nodes.
          items:
            type: object
            additionalProperties: false
            required: [name, alive]
            properties:
              name: { type: string }
              address: { type: string, description: "The address of its cluster port; absent for a standalone node." }
              alive: { type: boolean, description: "The node was heard from recently." }
              version: { type: string, description: "Its program's version. This and the following members appear only at the operator port, for nodes that answer." }
              level: { type: integer, description: "The highest level that its program supports." }
              disk_free: { type: integer, description: "Bytes that are free in its folder." }
              memory_free: { type: integer, description: "Bytes of record memory left for deposits." }
              memory_used: { type: integer, description: "Bytes of record memory in use." }
              people: { type: integer, description: "The people in the shards that it leads." }
              reads: { type: integer, description: "Successful requests that have read people since it started." }
              writes: { type: integer, description: "Successful requests that have changed people since it started." }
              disk_low: { type: boolean, description: "Its disk is nearly full." }
              memory_low: { type: boolean, description: "Its record memory is nearly full." }
              memory_room: { type: integer, description: "Bytes of record memory that deposits may fill in all. Its fill is 1 - `memory_free` / `memory_room`. Absent if unknown." }
              memory_reclaimable: { type: integer, description: "Bytes of record memory that compaction is about to free." }
              warnings:
                type: array
                description: Problems that an operator should fix on this node.
                items:
                  type: object
                  properties:
                    kind: { type: string, description: "`clock`, `certificate` or `audit`. Later releases may add more." }
                    text: { type: string }
                    action: { type: string }
        ready: { type: boolean }
        progress:
          type: object
          description: "Present while this node checks the stored values of a field for duplicates. Making a field unique takes two such checks."
          required: [field, percent]
          properties:
            field: { type: string }
            percent: { type: integer }
        recovery: { type: string, enum: [continuous, periodic, none] }
        clock_skew: { type: boolean, description: "In a shard that this node leads, no majority of clocks agrees, so nothing expires there." }
        subjects: { type: integer, description: "The number of subjects in this node's replicas." }
        erased: { type: integer, description: "The number of tombstones, which keep erased pseudonyms from being used again." }
        schema_epoch: { type: integer }
        keyring_version: { type: integer }
        keys: { type: object, additionalProperties: true, description: "The data key, its rotation and the shares, as in `GET /v1/sys/keys` of the operator listener." }
        memory: { type: object, additionalProperties: true, description: "The memory backend, locking, and the result of each hardening step." }
        arena: { type: object, additionalProperties: true, description: "Record memory: limit, deposits (the use at which deposits are refused), mapped, unlocked (the part of mapped that can reach swap), used, free, fragmentation." }
        pool: { type: object, additionalProperties: true, description: "Guarded request and reply buffers: total, in_use, waiting, refused." }
        audit: { type: object, additionalProperties: true, description: "Entries written, requests denied and entries lost since the start." }
        view_ms: { type: integer, description: "How much longer this node's view of the directory is valid." }
        directory: { $ref: "#/components/schemas/Group" }
        shards: { type: array, items: { $ref: "#/components/schemas/Group" } }
        access:
          type: object
          additionalProperties: false
          required: [strict, any_purpose, approvals_waiting]
          properties:
            strict: { type: boolean, description: "The setting access.strict." }
            need_approval: { type: array, items: { type: string }, description: "Principals that one person created without approval. With access.strict they can only add people." }
            erase_some_fields: { type: array, items: { type: string }, description: "Principals that may erase, but whose grant does not cover every field. With access.strict they cannot erase a person." }
            any_purpose: { type: integer, description: "The number of grants that give access to people and name no purpose." }
            approvals_waiting: { type: integer }
        losses: { type: array, items: { $ref: "#/components/schemas/Loss" }, description: "Losses that no operator has accepted yet." }
        duplicates:
          type: array
          description: "After a restore or a recovery: the unique fields that have duplicates, or are not counted yet. Only the operator port has it."
          items:
            type: object
            additionalProperties: false
            required: [field, counted, values, people]
            properties:
              field: { type: string }
              counted: { type: boolean }
              values: { type: integer, description: "Values that several people have." }
              people: { type: integer }
        checkup:
          type: object
          description: "What the nodes answered during this request. Only the operator port has it."
          required: [replication, nodes]
          properties:
            replication: { type: integer, description: "The setting cluster.replication." }
            directory_voters: { type: integer, description: "How many voters the directory should have." }
            rebalancing: { type: boolean, description: "A replica is moving to another node, or is about to." }
            level_holds: { type: array, items: { type: string }, description: "What keeps the level from rising by itself." }
            shortage:
              type: object
              description: "The room for replicas that the cluster lacks now, or would lack after the loss of one node."
              required: [bytes, text, action]
              properties:
                bytes: { type: integer }
                shards: { type: array, items: { type: integer }, description: "Shards that have too few copies now because of it." }
                text: { type: string }
                action: { type: string, description: "How many nodes, or how much memory, would end it." }
            nodes:
              type: array
              items:
                type: object
                required: [name, answers]
                properties:
                  name: { type: string }
                  answers: { type: boolean }
                  refusal: { type: string, description: "The problem type of its /readyz; absent if it is ready or too old to say." }
                  unheard: { type: array, items: { type: string }, description: "Nodes that it has not heard from." }
                  behind: { type: integer, description: "Its voting replicas that are out of service or have not caught up." }
                  stopped: { type: boolean, description: "It shut down cleanly a short while ago." }
                  missed: { type: boolean, description: "It has been unreachable for longer than a restart takes." }
                  unresolved: { type: boolean, description: "The host name in its address does not resolve." }
                  waits_for: { description: "What its start waits for, or why the handshake with it fails, and the remedy.", type: object, additionalProperties: false, required: [kind, text, action], properties: { kind: { type: string }, text: { type: string }, action: { type: string } } }
                  closed_to: { type: array, items: { type: string }, description: "Nodes that cannot connect to its cluster port, although it runs." }
                  slow_to: { type: array, items: { type: string }, description: "Nodes that can connect to its cluster port, but get no answer in time." }
                  old_program: { type: string, description: "Present if a member has refused its last start, because its program lacks the cluster's level: the version of that program." }
                  indexing:
                    type: object
                    description: "Present while it builds its search index after a start, and makes progress."
                    required: [shards, indexed]
                    properties:
                      shards: { type: integer, description: "Shards with a replica on the node." }
                      indexed: { type: integer, description: "How many of them are indexed." }
                  needs_limit: { type: integer, description: "Present if it is stopped and would be full on its return: the `memory.limit` to give it, in bytes." }
        unwiped: { type: array, items: { type: string }, description: "Removed nodes whose disks may still hold files." }
        ledger_limit: { type: integer, description: "The value of `ledger` at which the ledger is full. A full ledger still allows erasing whole people." }
        expiring:
          type: object
          description: "The values in the whole cluster that expire within 30 days, without those of provisional people."
          additionalProperties: false
          properties:
            counted: { type: string, format: date-time, description: "Absent until the node has counted every shard." }
            fields:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [field, values, first]
                properties:
                  field: { type: string }
                  values: { type: integer }
                  first: { type: string, format: date-time, description: "When the first of them expires." }
                  outdated: { type: integer, description: "How many of them have the expiry of an earlier, shorter retention." }
                  shortened: { type: integer, description: "How many of them a shorter retention will end earlier." }
                  from: { type: string, format: date-time, description: "When that retention starts to apply." }
        no_budget: { type: array, items: { type: string }, description: "Live principals that may read any number of people." }
        ledger: { type: integer, description: "Erasures of subjects and fields in this node's replica of the directory; 0 without such a replica." }
        backup: { $ref: "#/components/schemas/LastBackup" }
        directory_backup: { $ref: "#/components/schemas/LastBackup" }
        loader:
          type: object
          description: "The node that loads lost shards from backups, in a cluster that keeps them only in memory."
          additionalProperties: false
          required: [node, folder]
          properties:
            node: { type: string }
            folder: { type: string, description: "The path or URL of the backups, as that node names it." }
            removed: { type: boolean, description: "The node was removed, so lost shards wait for another one." }
            backup: { type: string, format: date-time, description: "When the backup began that it would load." }
            failure: { type: string, description: "Why it cannot load a backup now." }
            waiting: { type: array, items: { type: integer }, description: "The stopped shards of which no running node has a copy." }
            absent: { type: array, items: { type: string }, description: "Nodes that are down, and must restart or be removed before those shards are loaded." }
        oldest_backup: { type: string, format: date-time, description: "The oldest backup that a revert can use, if `backup save --max-age` has reported one to this node since its start." }
        audit_from: { type: string, format: date-time, description: "This node's audit log is complete from then on; absent unless it has deleted old files, or the directory was recovered or restored." }
        restore:
          type: object
          description: "The last restore from backups; absent if there was none."
          required: [time, unknown_since, accepted]
          properties:
            time: { type: string, format: date-time }
            unknown_since: { type: string, format: date-time, description: "Later erasures, revocations and flags are unknown." }
            accepted: { type: boolean, description: "Whether custodians have accepted those unknown changes. Until they do, no value is shown or stored." }
            earlier_restore:
              type: object
              description: "Until then: the backup is of a cluster that was itself restored. If that was a rehearsal, it lacks the original's later erasures."
              properties:
                unknown_since: { type: string, format: date-time, description: "The earliest time from which one of those restores lacked erasures, if the node knows it." }
                incomplete: { type: boolean, description: "There may have been a restore whose time the node does not know." }
    LastBackup:
      type: object
      description: "The last backup of its kind that was read back; absent if there was none."
      required: [time, hash]
      properties:
        time: { type: string, format: date-time }
        hash: { type: string, description: "SHA-256 of its manifest, in hex." }
    Group:
      type: object
      additionalProperties: false
      description: One Raft group as this node sees it.
      required: [role, leading, majority, tolerates, members, generation, term, applied, lag, log_bytes]
      properties:
        shard: { type: integer }
        leader: { type: string, description: "The node that leads; absent while none is known." }
        role:
          type: string
          enum: [absent, catching-up, follower, leader, parked]
          description: "The role of this node's replica. `parked` means out of service until it is replaced."
        leading: { type: boolean, description: "Whether the role is leader." }
        majority: { type: boolean, description: "Whether a majority of voters was heard from recently. Without one, the group serves nothing." }
        tolerates: { type: integer, description: "How many more replicas the group can lose and still work." }
        members:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, state, alive]
            properties:
              node: { type: string }
              state: { type: string, enum: [preparing, voter, leaving] }
              alive: { type: boolean, description: "Its node was heard from recently, in the run that created this replica." }
              complete: { type: boolean, description: "It is preparing, has caught up, and only has no vote. Only the operator port has it." }
              lost: { type: boolean, description: "Its log cannot be used again, even if its node joins again with its folder." }
              not_working: { type: boolean, description: "It is a voter on a live node, but is loading, is out of service, or has not answered in time." }
        generation: { type: integer }
        term: { type: integer }
        applied: { type: integer, description: "Log index of the newest command applied." }
        lag: { type: integer, description: "Entries known to be committed and not applied here." }
        log_bytes: { type: integer }
        parked: { type: string, description: "Why the replica stopped; absent while it is in service." }
        unloaded: { type: boolean, description: "A restore has yet to load this shard." }
        queue_bytes: { type: integer, description: "Bytes of commands queued at this node." }
        lease_ms: { type: integer, description: "How much longer this replica may serve reads by itself. At 0 it asks the leader." }
        leases: { type: integer, description: "At the leader, the number of replicas that hold a read lease from it." }
        read_replicas:
          type: array
          description: "The shard's read replicas, which are not among `members`. A node that has one of them reports the role `absent`."
          items:
            type: object
            additionalProperties: false
            required: [node, alive, ready]
            properties:
              node: { type: string }
              alive: { type: boolean }
              ready: { type: boolean, description: "It has a read lease, and answers reads. Only the operator port finds that out." }
              leaving: { type: boolean }
        subjects: { type: integer }
        erased: { type: integer }
    Live: { type: object, additionalProperties: false, required: [live], properties: { live: { type: boolean, const: true } } }
    Ready:
      type: object
      additionalProperties: false
      required: [ready]
      properties:
        ready: { type: boolean, const: true }
        node: { type: string }
        clock_skew: { type: boolean }
        view_ms: { type: integer }
        directory: { $ref: "#/components/schemas/Group" }
        shards: { type: array, items: { $ref: "#/components/schemas/Group" } }
    Metrics: { type: string }
    ProblemType:
      type: string
      enum:
        - /problems/malformed-id
        - /problems/malformed
        - /problems/incomplete-body
        - /problems/unauthenticated
        - /problems/denied
        - /problems/purpose
        - /problems/not-found
        - /problems/no-route
        - /problems/method-not-allowed
        - /problems/slow-body
        - /problems/erased
        - /problems/held
        - /problems/blocked
        - /problems/value-taken
        - /problems/conflict
        - /problems/approval-needed
        - /problems/version
        - /problems/too-large
        - /problems/media-type
        - /problems/schema
        - /problems/not-random-id
        - /problems/idempotency
        - /problems/rate
        - /problems/budget
        - /problems/budget-unavailable
        - /problems/sealed
        - /problems/starting
        - /problems/overloaded
        - /problems/memory-full
        - /problems/unavailable
        - /problems/directory-stale
        - /problems/audit-unavailable
        - /problems/schema-stale
        - /problems/outcome-unknown
        - /problems/internal
    Problem:
      type: object
      additionalProperties: false
      required: [type, title, status, instance]
      properties:
        type: { $ref: "#/components/schemas/ProblemType" }
        title: { type: string }
        status: { type: integer, minimum: 400, maximum: 599 }
        detail: { type: string, description: "What is wrong and where. It never quotes the request." }
        instance: { type: string, pattern: '^(/requests/)?[0-9a-f]{32}$', description: "The request id as a URI." }
        request: { type: string, pattern: '^[0-9a-f]{32}$', description: "The request id, as in the logs." }
        erase_at: { type: string, format: date-time, description: "With `erased` from a login: the person awaits erasure, which is due at this time." }
        id: { $ref: "#/components/schemas/Pseudonym", description: "With `erase_at`: the person's pseudonym in the login's domain, if they have one." }
        faults:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [reason]
            properties:
              item: { type: integer, minimum: 0, description: "Position in a batch, or among the fields of a schema." }
              field: { type: string, description: "A field of the schema, or an undeclared name from the request that looks like that of a field." }
              reason: { type: string }
