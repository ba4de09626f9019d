openapi: 3.1.0
info:
  title: Cloakroom
  version: "1"
  summary: Deposit personal data, get a pseudonym; resolve pseudonyms to values.
  description: |
    HTTP/1.1, JSON. Personal data stands in bodies only, never in a URL. Bodies are read strictly: UTF-8,
    no member twice, no unknown member, nothing after the JSON text, at most 32 levels deep and 128 members in an object.
    Errors are `application/problem+json` (RFC 9457) and repeat nothing of the request.
    With `api.tls: internal` a node's certificate is of the cluster's own authority: `cloakroom nodes ca > ca.pem` prints the
    one to trust, for `curl --cacert ca.pem`, `CACert` of the Go client, `NODE_EXTRA_CA_CERTS` and the like. It is good for all nodes, at
    the addresses they are configured with.
    A malformed `traceparent` counts as absent. A body that is not read to its end, or that comes slower than the
    limits allow, ends the connection after the answer.
  license: { name: Apache 2.0, identifier: Apache-2.0 }
servers:
  - url: /
security:
  - token: []
tags:
  - { name: subjects, description: "Deposit, read, change and erase one subject" }
  - { name: resolve, description: "Turn many pseudonyms into values" }
  - { name: events, description: "Be told of changes" }
  - { name: schema, description: The fields there are }
  - { name: system, description: About this node }
paths:
  /v1/subjects:
    post:
      operationId: deposit
      tags: [subjects]
      summary: "Deposit a new subject"
      description: |
        A repetition with the same Idempotency-Key and body answers what the first one did. Unknown fields and values
        that do not fit the schema are 422; a domain that there is not is 403, like one that is not granted.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Deposit" } }
      responses:
        "201":
          description: "Deposited under a new pseudonym."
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
        Everything is validated first: any fault is 422 with all faulty items, and nothing is written. Then each item is
        applied whole or not at all. Retry with the same Idempotency-Key. A body may have 16 MiB, or a quarter of the
        node's request buffers (`pool.total` of the status) where that is less; a longer one is 413: send fewer at once.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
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
      summary: "Create or replace the subject whom an issuer has a name for"
      description: |
        For whoever knows people by the name that an identity provider has for them (`iss` and `sub` of a token) and
        keeps no table of pseudonyms. The first call makes the subject; every later one finds it and replaces its
        fields as PUT does: those that the grant covers and the body leaves out are removed. That is a correction; to
        erase a field for good, PATCH it with null.

        The answer is the person's pseudonym of the named domain. Each domain has one of its own: the first domain that
        names a person makes the subject, a further one gets another pseudonym for the same fields, and the two
        cannot be joined without the cluster. 201 says that the pseudonym is new, whether the person is or not.
        Every call on a subject takes any of its pseudonyms, and answers only to grants of that pseudonym's domain;
        to erase one erases the person with all of them. After an erasure the person gets a new pseudonym.

        The grant has to name the issuer, or all of them; an issuer or a domain that it does not cover is 403, as is a
        domain that there is not. Issuer and subject are compared byte by byte. They are kept nowhere: a keyed hash of
        them is.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Upsert" } }
      responses:
        "201":
          description: "A new pseudonym."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
            Cloakroom-Index: { $ref: "#/components/headers/Cloakroom-Index" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Deposited" } }
        "200":
          description: "A pseudonym that there was."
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
  /v1/subjects/{id}:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getSubject
      tags: [subjects]
      summary: "Read one subject"
      description: |
        To a reader an absent, expired, erased or foreign subject are the same 404.
      parameters:
        - { $ref: "#/components/parameters/Fields" }
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      responses:
        "200":
          description: "The fields asked for that there are."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/Subject" } }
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
      summary: "Create or replace a subject under a pseudonym of the caller"
      description: |
        The fields that the grant covers and the body leaves out are removed. That is a correction, not an erasure: a node
        may serve the old state for as long as its read lease lasts. To erase a value for good, PATCH it with null.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Deposit" } }
      responses:
        "201":
          description: "Created."
          headers:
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
        Fields that are named are replaced, each as a whole, the others stay. As `application/merge-patch+json` (RFC 7396) the body is
        the same, but a field that is an object is refused (415): its members would have to be merged.
        A field that is null is erased: the answer comes when no node serves its value any more and the ledger of erasures
        holds it, like that of a DELETE. A ttl is of the fields that are named; none outlives the subject.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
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
      summary: "Erase a subject for good"
      description: |
        The answer comes when no node serves anything of the subject any more, at either level, and the ledger of erasures
        holds it. Normally that takes milliseconds; with a node that fell silent about as long as a read lease, three seconds.
        504 means that it may not be so everywhere yet: repeat the call. A repetition does all of it again and answers the same
        receipt. Nothing is written under an erased id any more: POST, PUT and PATCH are 409 `erased`, repetitions of earlier
        writes included.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
        - { $ref: "#/components/parameters/IdempotencyKey" }
        - { $ref: "#/components/parameters/IfMatch" }
      responses:
        "200":
          description: "Erased, now or before: the receipt."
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
  /v1/subjects/{id}/receipt:
    parameters:
      - { $ref: "#/components/parameters/Id" }
    get:
      operationId: getFilesReceipt
      tags: [subjects]
      summary: "The statement that no file holds an erased subject any more"
      description: |
        Needs the action `erase`. It is given once every node that held a copy has reported, which takes up to
        `recovery.forget`. It says nothing of backups. 409 means that the subject is not erased.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      responses:
        "200":
          description: "The receipt."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json: { schema: { $ref: "#/components/schemas/FilesReceipt" } }
        "202":
          description: "Not yet."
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
  /v1/resolve:
    post:
      operationId: resolve
      tags: [resolve]
      summary: "Turn up to 1000 pseudonyms into values"
      description: |
        Duplicates are fine. A subject without the asked field is `{}`. A field that the grant or the
        purpose does not cover is left out in the same way; 403 says that none of those asked for is covered. Ids whose shard cannot answer in time, five
        seconds, are `unavailable`, with Retry-After; 503 only when none could be answered.
        So are ids that a shard may have lost, until an operator accepts the loss.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Resolve" } }
      responses:
        "200":
          description: "What there is."
          headers:
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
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
  /v1/events:
    get:
      operationId: events
      tags: [events]
      summary: "Be told which subjects change"
      description: |
        A stream of server-sent events (HTML Living Standard, 9.2), read with `fetch` or `curl -N`. It names the subjects of
        the domains in the caller's grant whose values changed or are gone, never a value, within a second after this node
        learnt of it. Subjects that are new are not named: nobody can hold anything of them.

        | event | data | meaning |
        |---|---|---|
        | `hello` | `{"lease_ms":3000}` | first of all. Answers to reads with the consistency `lease` are no older than that. |
        | `reset` | `{}` | there was a gap, or no cursor was given: drop whatever you keep. It is told from here on. |
        | `changes` | `{"erased":["<id>"],"changed":["<id>"],"at_ms":1500}` | of these the values are gone (erased, or expired and wiped), of those they are others. An id may come again. |
        | `alive` | `{"at_ms":2500}` | once a second when there is nothing else to tell |

        `at_ms` counts from the beginning of the stream. Every erasure that was acknowledged before, on whatever node, has
        been told, and every other change that was acknowledged `lease_ms` before. It is left out, and `alive` does not come,
        while that cannot be said. Who keeps values serves them no longer than it is willing to be wrong after the last
        `at_ms`, counted on its own clock from when it sent the request, and keeps no answer to a read that it began less
        than twice `lease_ms` after the last event about that subject, or after a `reset`.

        The `id` of the last event is the cursor. It is opaque, says nothing of a person, and any node goes on from it as
        long as it remembers the changes since; otherwise there is a `reset`. The stream ends with its connection:
        after an hour, when the node stops, when the caller's rights end, or when nothing was read for ten seconds.
        Come back with the cursor.
      parameters:
        - { $ref: "#/components/parameters/LastEventID" }
        - { $ref: "#/components/parameters/Cursor" }
        - { $ref: "#/components/parameters/Traceparent" }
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
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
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
        The whole of it: a field that is left out is retired for good, takes no values any more, is answered no more, and is
        erased with its subjects all the same. `epoch` is the one the change builds on; another is 409.

        A change that would leave stored values behind is 422 and says in `faults`, by the position of the field, how to get
        there all the same: another type, a smaller `max_bytes`, purposes of which none was there before, a retired field
        that comes back, a name that one field gives up and another takes in one change. A shorter `max_retention` holds for
        what is written from then on.

        The answer comes when every shard knows the schema: from then on no node reads or writes by an older one. 504 says
        that it may be in force and not be known everywhere yet: get the schema, and put it once more.
      parameters:
        - { $ref: "#/components/parameters/Consistency" }
        - { $ref: "#/components/parameters/Purpose" }
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Schema" } }
      responses:
        "200":
          description: "The schema as it holds now."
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
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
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
      summary: "This process answers"
      security: []
      responses:
        "200":
          description: "It does."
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
      summary: "The same without a body"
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
      summary: "This node can answer"
      description: |
        About what this node can answer: 503 while no shard can. The quorum of each shard stands in `?verbose`.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Verbose" }
      responses:
        "200":
          description: "It can."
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
      summary: "The same without a body"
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
        - { $ref: "#/components/parameters/Index" }
        - { $ref: "#/components/parameters/Traceparent" }
      responses:
        "200":
          description: "The metrics."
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
    token: { type: http, scheme: bearer, description: "1 to 512 bytes of visible ASCII" }
  parameters:
    Id:
      name: id
      in: path
      required: true
      schema: { $ref: "#/components/schemas/Pseudonym" }
    Fields:
      name: fields
      in: query
      description: Names, separated by commas; all the caller may have when absent. The one parameter there is.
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
      description: How fresh a read must be.
      schema: { type: string, enum: [lease, linearizable], default: lease }
    Purpose:
      name: Cloakroom-Purpose
      in: header
      description: Why the caller asks; one of the schema's purposes.
      schema: { $ref: "#/components/schemas/Name" }
    Index:
      name: Cloakroom-Index
      in: header
      description: Opaque; what a write answered. A read then sees that write.
      schema: { type: string, minLength: 1, maxLength: 1536 }
    LastEventID:
      name: Last-Event-ID
      in: header
      description: The `id` of the last event seen; the stream goes on behind it. Without, it begins with the present.
      schema: { type: string, pattern: '^[A-Za-z0-9_-]+$', maxLength: 1536 }
    Cursor:
      name: cursor
      in: query
      description: The same, for those who cannot set the header. The one parameter there is; a token in a URL is refused.
      schema: { type: string, pattern: '^[A-Za-z0-9_-]+$', maxLength: 1536 }
    Traceparent:
      name: traceparent
      in: header
      description: W3C Trace Context, version 00.
      schema: { type: string }
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        Names this write; a repetition does nothing and answers the same, also after somebody else's write. Of a PUT or PATCH that
        others have followed a shard remembers the latest 4,096; repeated later it is done again, unless If-Match comes with it.
      schema: { type: string, pattern: '^[!-~]{1,255}$' }
    IfMatch:
      name: If-Match
      in: header
      description: The quoted version that must still hold. Weak tags, lists and * are refused.
      schema: { type: string, pattern: '^"[0-9a-fA-F]{16}"$' }
  headers:
    Cache-Control: { description: "Nothing may be kept.", required: true, schema: { type: string, const: no-store } }
    ETag: { description: "The quoted version.", required: true, schema: { type: string, pattern: '^"[0-9a-f]{16}"$' } }
    Cloakroom-Index: { description: "Opaque; give it to readers that must see this write.", schema: { type: string, minLength: 1, maxLength: 1536 } }
    Retry-After: { description: "Seconds to wait.", schema: { type: string, pattern: '^[1-9][0-9]*$' } }
    Allow: { description: "The methods there are.", required: true, schema: { type: string } }
    WWW-Authenticate: { description: "The scheme there is.", required: true, schema: { type: string, const: Bearer } }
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
      description: "The resource knows other methods."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Allow: { $ref: "#/components/headers/Allow" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    SlowBody:
      description: "The body did not come in time; the connection ends."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Conflict:
      description: "The subject was erased (`erased`), or another write holds its place (`conflict`)."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Version:
      description: "The version in If-Match does not hold any more."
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
      description: "It does not fit the schema (`schema`, with `faults`), the id is no version-4 UUID (`not-random-id`), or the key was used with another body (`idempotency`)."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Rate:
      description: "Too many requests."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Internal:
      description: "A fault of the node; the operator finds the cause under the `instance`."
      headers:
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
    Unavailable:
      description: "Not now, and nothing was done."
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
      pattern: '^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-4[0-9a-fA-F]{3}-[89abAB][0-9a-fA-F]{3}-[0-9a-fA-F]{12}$'
      description: A version-4 UUID of RFC 9562. Another version is 422, anything else is 400.
    Version: { type: string, pattern: '^[0-9a-f]{16}$', description: "Opaque and without order." }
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
        fields: { $ref: "#/components/schemas/Values" }
    Upsert:
      type: object
      additionalProperties: false
      required: [issuer, subject, fields]
      properties:
        issuer:
          type: string
          minLength: 1
          maxLength: 255
          description: "Who names the person, at most 255 bytes."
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
      pattern: '^-?([0-9]{1,10}h)?([0-9]{1,10}m)?([0-9]{1,10}s)?$'
      minLength: 2
      description: Hours, minutes, seconds.
      examples: [8760h, 1h30m]
    TTL:
      description: |
        How long values are kept from now on: one time for all fields, or one for each that is named; the others are kept
        as long as the schema says. A field of a PATCH never outlives its subject, which lives until the last of its fields
        of the latest PUT or POST. Over the schema's `max_retention`, over a hundred years, or over already (0s, -1h) is
        422. What has expired is hidden at once, by the clock of its shard, and wiped after at least an hour. A repetition
        under the same Idempotency-Key moves nothing.
      oneOf:
        - { $ref: "#/components/schemas/Duration" }
        - type: object
          maxProperties: 64
          propertyNames: { $ref: "#/components/schemas/Name" }
          additionalProperties: { $ref: "#/components/schemas/Duration" }
      examples: [8760h, { email: 24h }]
    Values:
      type: object
      maxProperties: 64
      propertyNames: { $ref: "#/components/schemas/Name" }
      additionalProperties: { type: [string, object, array, number, boolean] }
      description: "Field to value; together at most 64 KiB."
    Changes:
      type: object
      maxProperties: 64
      propertyNames: { $ref: "#/components/schemas/Name" }
      additionalProperties: { type: [string, object, array, number, boolean, "null"] }
    Patch:
      type: object
      additionalProperties: false
      required: [fields]
      properties:
        fields: { $ref: "#/components/schemas/Changes" }
        ttl: { $ref: "#/components/schemas/TTL" }
    Batch:
      type: object
      additionalProperties: false
      required: [subjects]
      properties:
        subjects:
          type: array
          minItems: 1
          maxItems: 10000
          items:
            type: object
            additionalProperties: false
            required: [fields]
            properties:
              id: { $ref: "#/components/schemas/Pseudonym" }
              domain: { $ref: "#/components/schemas/Name" }
              ttl: { $ref: "#/components/schemas/TTL" }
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
      properties:
        ids: { type: array, minItems: 1, maxItems: 1000, items: { $ref: "#/components/schemas/Pseudonym" } }
        fields: { type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: { $ref: "#/components/schemas/Name" } }
        form:
          type: string
          enum: [plain, masked]
          description: |
            The fullest that the grant allows when absent. Masked, a value keeps its type and little else: `A***`, `a***@***.org`;
            in a field that is an object the names stay, every text is `***`, every number 0 and every boolean false.
        purpose: { $ref: "#/components/schemas/Name" }
    Resolved:
      type: object
      additionalProperties: false
      required: [subjects, missing]
      properties:
        subjects:
          type: object
          propertyNames: { $ref: "#/components/schemas/Pseudonym" }
          additionalProperties: { $ref: "#/components/schemas/Values" }
        missing: { type: array, items: { $ref: "#/components/schemas/Pseudonym" } }
        unavailable: { type: array, minItems: 1, items: { $ref: "#/components/schemas/Pseudonym" } }
    Receipt:
      type: object
      additionalProperties: false
      required: [receipt, signed, signature, key]
      description: |
        To verify, look up `key` in GET /v1/keys and check the Ed25519 signature over the text
        `cloakroom/v1/erasure-receipt`, a zero byte, and the bytes of `signed`. `receipt` shows what `signed` says.
      properties:
        receipt:
          type: object
          additionalProperties: false
          required: [format, cluster, id, erased, version, statement]
          properties:
            format: { type: integer, const: 1 }
            cluster: { type: string, pattern: '^[0-9a-f]{32}$' }
            id: { $ref: "#/components/schemas/Pseudonym" }
            erased: { type: string, format: date-time, description: "By the clock of the shard." }
            version: { $ref: "#/components/schemas/Version" }
            statement: { type: string, const: no longer served }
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
            id: { $ref: "#/components/schemas/Pseudonym" }
            erased: { type: string, format: date-time }
            version: { $ref: "#/components/schemas/Version" }
            statement: { type: string, const: gone from the files of the cluster }
            stated: { type: string, format: date-time, description: "When it was asked for, by the clock of the node." }
        signed: { type: string, contentEncoding: base64 }
        signature: { type: string, contentEncoding: base64 }
        key: { $ref: "#/components/schemas/KeyID" }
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
        had: { type: integer, description: "Subjects, as the directory was last told." }
        kept: { type: integer, description: "Subjects in the copy that it went on from." }
        stopped: { type: boolean, description: "It has lost its majority for good, and answers nothing." }
    Schema:
      type: object
      additionalProperties: false
      required: [fields]
      properties:
        epoch: { type: integer, minimum: 0, description: "Counts changes; in a PUT the one that the change builds on." }
        fields: { type: array, maxItems: 64, items: { $ref: "#/components/schemas/Field" } }
    Field:
      type: object
      additionalProperties: false
      required: [name, type, purposes, max_retention]
      properties:
        number: { type: integer, minimum: 0, description: "The field for good. In a PUT it may be left out: a field of that name keeps its own, a new one gets the next." }
        name: { type: string, pattern: '^[a-z][a-z0-9_]{0,63}$' }
        type: { type: string, enum: [text, email, phone, date, json], description: "Never changes." }
        purposes: { type: array, minItems: 1, items: { type: string, pattern: '^[a-z][a-z0-9_.-]{0,63}$' } }
        max_retention: { type: string, description: "Hours, minutes, seconds; how long a value may be kept.", examples: [8760h] }
        max_bytes: { type: integer, description: "Of one value. It never gets smaller; without it the field keeps its own, and a new one gets what the type allows." }
        retired: { type: boolean, description: "Takes no values any more." }
    Keys:
      type: object
      additionalProperties: false
      required: [keys]
      properties:
        keys:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [id, algorithm, key, not_before]
            properties:
              id: { $ref: "#/components/schemas/KeyID" }
              algorithm: { type: string, const: Ed25519 }
              key: { type: string, contentEncoding: base64, description: "32 bytes." }
              not_before: { type: string, format: date-time }
    KeyID: { type: string, pattern: '^[0-9a-f]{16}$' }
    Status:
      type: object
      description: "Sizes are in bytes. Nothing in it is about any one subject."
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
              address: { type: string, description: "Of its cluster port; absent where the cluster is one node alone." }
              alive: { type: boolean, description: "It was heard of lately." }
              version: { type: string, description: "Of its program. This and what follows is told at the operator port, of nodes that answer." }
              level: { type: integer, description: "The newest level that its program knows; absent for 0." }
              disk_free: { type: integer, description: "Bytes that are free in its folder." }
              memory_free: { type: integer, description: "Bytes of records that deposits may still bring to it." }
              disk_low: { type: boolean, description: "Its disk is nearly full." }
              memory_low: { type: boolean, description: "Its record memory is nearly full." }
        ready: { type: boolean }
        recovery: { type: string, enum: [continuous, periodic, none] }
        clock_skew: { type: boolean, description: "No majority of clocks agrees in a shard led here, so nothing expires there." }
        subjects: { type: integer, description: "In the replicas here." }
        erased: { type: integer, description: "Marks that keep erased pseudonyms from being used again." }
        schema_epoch: { type: integer }
        keyring_version: { type: integer }
        memory: { type: object, description: "Backend, locking, and each hardening step with whether it holds." }
        arena: { type: object, description: "Memory of the sealed records: limit, deposits (up to which they are taken), mapped, used, free, fragmentation." }
        pool: { type: object, description: "Guarded request and reply buffers: total, in_use, waiting, refused." }
        audit: { type: object, description: "Entries written, requests denied and entries lost since the start." }
        view_ms: { type: integer, description: "For how long requests may still be decided by the view of the directory this node has." }
        directory: { $ref: "#/components/schemas/Group" }
        shards: { type: array, items: { $ref: "#/components/schemas/Group" } }
        losses: { type: array, items: { $ref: "#/components/schemas/Loss" }, description: "That no operator has accepted yet." }
        unwiped: { type: array, items: { type: string }, description: "Removed nodes whose disks may still hold files." }
        ledger: { type: integer, description: "Erasures in the ledger, of whole subjects and of single fields, as the directory's replica here knows it; 0 where there is none." }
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
          description: "Of the replica here; `parked` is out of service, to be replaced."
        leading: { type: boolean, description: "Whether the role is leader." }
        majority: { type: boolean, description: "Whether a majority of its voters was heard of lately; without, it answers nothing." }
        tolerates: { type: integer, description: "Further replicas that can be lost while the group goes on." }
        members:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, state, alive]
            properties:
              node: { type: string }
              state: { type: string, enum: [preparing, voter, leaving] }
              alive: { type: boolean, description: "Its node was heard of lately, in the life that made this replica." }
        generation: { type: integer }
        term: { type: integer }
        applied: { type: integer, description: "Log index of the newest command applied." }
        lag: { type: integer, description: "Entries known to be committed and not applied here." }
        log_bytes: { type: integer }
        parked: { type: string, description: "Why the replica stopped; absent while it is in service." }
        queue_bytes: { type: integer, description: "Commands that wait here." }
        lease_ms: { type: integer, description: "How long the replica here may still answer reads by itself, without asking the leader; 0: it asks." }
        leases: { type: integer, description: "Replicas that hold a read lease which the replica here granted, while it leads." }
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
        - /problems/conflict
        - /problems/version
        - /problems/too-large
        - /problems/media-type
        - /problems/schema
        - /problems/not-random-id
        - /problems/idempotency
        - /problems/rate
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
        detail: { type: string, description: "What and where, in words and positions, never anything that was sent." }
        instance: { type: string, pattern: '^[0-9a-f]{32}$', description: The id of the request. }
        faults:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [reason]
            properties:
              item: { type: integer, minimum: 0, description: "Position in a batch, or among the fields of a schema." }
              field: { type: string, description: A field the schema declares. }
              reason: { type: string }
