openapi: 3.1.0
info:
  title: Cloakroom, operator port
  version: "1"
  summary: Orders to a cluster, and how it is.
  description: |
    HTTP/1.1, JSON, on `operator.listen`: with TLS by a certificate of the cluster's own authority, or on a unix socket that only the
    node's user may open. No call reads a value or takes a pseudonym. Bodies are read strictly: no member twice, no unknown one.
    Errors are `application/problem+json` (RFC 9457). 503 means that nothing was done; 504 (`outcome-unknown`) that it may have been:
    ask how things are. Each change stands in the audit log before and after it is made.
    The data port is described in openapi.yaml.
  license: { name: Apache 2.0, identifier: Apache-2.0 }
servers:
  - url: /
security:
  - token: []
tags:
  - { name: system, description: "How this node and the cluster are" }
  - { name: keys, description: "A node without its keys" }
  - { name: nodes, description: "Who belongs to the cluster" }
  - { name: principals, description: "Who may do what" }
  - { name: domains, description: "What pseudonyms belong to" }
  - { name: audit, description: "What was done" }
paths:
  /livez:
    get:
      operationId: livez
      tags: [system]
      summary: "This process answers"
      security: []
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Live" } }
        default: { $ref: "#/components/responses/Problem" }
  /readyz:
    get:
      operationId: readyz
      tags: [system]
      summary: "This node can answer"
      description: |
        About what this node can answer: 503 while no shard can. How the shards are stands in `?verbose`.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Verbose" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Ready" } }
        default: { $ref: "#/components/responses/Problem" }
  /metrics:
    get:
      operationId: metrics
      tags: [system]
      summary: "Metrics in the Prometheus text format"
      description: |
        Needs one of the actions `metrics`, `operate`. On a unix socket no token is needed.
      security: [{}, { token: [] }]
      responses:
        "200":
          description: "The answer."
          content:
            text/plain: { schema: { type: string } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/status:
    get:
      operationId: getStatus
      tags: [system]
      summary: "How this node is"
      description: |
        Without a token, and of a sealed node, what anybody may know. With a token of `status` or `operate` everything.
      security: [{}, { token: [] }]
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Status" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/ca:
    get:
      operationId: getAuthority
      tags: [system]
      summary: "The certificate of the cluster's authority"
      description: |
        With `api.tls: internal` the API of every node is verified by it.
      security: []
      responses:
        "200":
          description: "The answer."
          content:
            application/x-pem-file: { schema: { type: string } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/shards:
    get:
      operationId: listShards
      tags: [system]
      summary: "The Raft groups as this node sees them"
      description: |
        Needs one of the actions `status`, `operate`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Shards" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/unseal:
    post:
      operationId: unseal
      tags: [keys]
      summary: "Give one share of the recovery secret"
      description: |
        A share opens nothing without the others, so no token is needed. The connection ends with the answer.
      security: []
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Share" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Unseal" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/recovery/shares:
    post:
      operationId: orderRecovery
      tags: [keys]
      summary: "Give one share for a recovery"
      description: |
        All shares must come with the same query; one with another begins anew. The last one unseals the node and has it plan.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Gone" }
        - { $ref: "#/components/parameters/From" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Share" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/RecoveryShares" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/recovery:
    post:
      operationId: followRecovery
      tags: [keys]
      summary: "See how far a recovery is, or confirm its plan"
      description: |
        A plan waits 15 minutes to be confirmed.
      security: []
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/RecoveryTicket" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/RecoveryProgress" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/losses:
    get:
      operationId: listLosses
      tags: [nodes]
      summary: "The losses that can be accepted"
      description: |
        Needs the action `operate`. 409 while a node has a copy of a stopped shard.
      parameters:
        - { $ref: "#/components/parameters/Shard" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Losses" } }
        default: { $ref: "#/components/responses/Problem" }
    delete:
      operationId: acceptLoss
      tags: [nodes]
      summary: "Accept them"
      description: |
        Needs the action `operate`. A stopped shard begins anew, empty.
      parameters:
        - { $ref: "#/components/parameters/Shard" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Losses" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}/files:
    delete:
      operationId: noteWiped
      tags: [nodes]
      summary: "Note that the disk of a removed node is wiped"
      description: |
        Needs the action `operate`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes:
    get:
      operationId: listNodes
      tags: [nodes]
      summary: "The nodes of the cluster"
      description: |
        Needs one of the actions `status`, `operate`, `custody`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Nodes" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}:
    get:
      operationId: getNode
      tags: [nodes]
      summary: "One node"
      description: |
        Needs one of the actions `status`, `operate`, `custody`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Node" } }
        default: { $ref: "#/components/responses/Problem" }
    delete:
      operationId: removeNode
      tags: [nodes]
      summary: "Take a node out for good"
      description: |
        Needs the action `operate`. It must be drained, or with `dead=true` one that will not come back.
      parameters:
        - { $ref: "#/components/parameters/Name" }
        - { $ref: "#/components/parameters/Dead" }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}/admit:
    post:
      operationId: admitNode
      tags: [nodes]
      summary: "Let a node that waits have the keys"
      description: |
        Needs the action `custody`. In a cluster that one person founded the action `operate` will do.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Admission" } }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}/drain:
    post:
      operationId: drainNode
      tags: [nodes]
      summary: "Move what a node has to the others"
      description: |
        Needs the action `operate`. Answers at once; `drain` of the node says how far it is.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/DrainOrder" } }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}/safe-to-stop:
    get:
      operationId: safeToStop
      tags: [nodes]
      summary: "Whether the cluster can do without a node now"
      description: |
        Needs one of the actions `status`, `operate`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Safety" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/join-tokens:
    post:
      operationId: createJoinTokens
      tags: [nodes]
      summary: "Make tokens by which nodes join, one each"
      description: |
        Needs the action `operate`.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/JoinOrder" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/JoinTokens" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals:
    get:
      operationId: listPrincipals
      tags: [principals]
      summary: "Who may do what"
      description: |
        Needs one of the actions `access`, `audit`. Never a token.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Principals" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: askPrincipal
      tags: [principals]
      summary: "Ask for a principal"
      description: |
        Needs the action `access`. It is there when somebody else has approved the `hash` of the answer. Where nobody has to,
        it is there at once; then `token_hash` can be left out, and the answer has the token.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Grant" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Asked" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/approve:
    post:
      operationId: approvePrincipal
      tags: [principals]
      summary: "Put a request into force"
      description: |
        Needs one of the actions `access`, `custody`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Approval" } }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/suspend:
    post:
      operationId: suspendPrincipal
      tags: [principals]
      summary: "Refuse a principal until it is resumed"
      description: |
        Needs the action `access`. Answered when no node goes by what was before.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/resume:
    post:
      operationId: resumePrincipal
      tags: [principals]
      summary: "Let a suspended principal in again"
      description: |
        Needs the action `access`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/revoke:
    post:
      operationId: revokePrincipal
      tags: [principals]
      summary: "End a principal for good, or take back the request for it"
      description: |
        Needs the action `access`. Answered when no node goes by what was before.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/requests:
    get:
      operationId: listRequests
      tags: [principals]
      summary: "What waits to be approved"
      description: |
        Needs one of the actions `access`, `custody`, `audit`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Requests" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/domains:
    get:
      operationId: listDomains
      tags: [domains]
      summary: "The domains there are"
      description: |
        Needs one of the actions `schema-read`, `schema-write`, `access`, `audit`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Domains" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: createDomain
      tags: [domains]
      summary: "Make a domain, for good"
      description: |
        Needs the action `schema-write`.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Domain" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Domain" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/settings:
    get:
      operationId: listSettings
      tags: [nodes]
      summary: "What all nodes have in common"
      description: |
        Needs one of the actions `status`, `operate`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Settings" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/settings/{name}:
    post:
      operationId: changeSetting
      tags: [nodes]
      summary: "Change one of them, on all nodes at once"
      description: |
        Needs the action `operate`.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/NewSetting" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Setting" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/audit/heads:
    get:
      operationId: listAuditHeads
      tags: [audit]
      summary: "Where the audit log of each node stood"
      description: |
        Needs one of the actions `audit`, `operate`. `cloakroom audit verify` holds a file to it.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/AuditHeads" } }
        default: { $ref: "#/components/responses/Problem" }
components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: "The token of a principal whose grant has the action that the call needs" }
  parameters:
    Name:
      name: name
      in: path
      required: true
      schema: { $ref: "#/components/schemas/Name" }
    Verbose:
      name: verbose
      in: query
      allowEmptyValue: true
      schema: { type: string, maxLength: 0 }
    Gone:
      name: gone
      in: query
      description: "Nodes that will not come back."
      schema: { type: array, items: { $ref: "#/components/schemas/Name" } }
    From:
      name: from
      in: query
      description: "Absolute path of the copied folder of a node, on the machine of this node."
      schema: { type: string }
    Shard:
      name: shard
      in: query
      description: "Without it, every shard that has a loss."
      schema: { type: array, items: { type: integer, minimum: 0 } }
    Dead:
      name: dead
      in: query
      description: It will not come back; what it had is made anew from the other replicas.
      schema: { type: boolean, default: false }
  responses:
    Problem:
      description: "Refused, or failed; `type` says how."
      headers:
        Cache-Control: { description: "Nothing may be kept.", required: true, schema: { type: string, const: no-store } }
        Retry-After: { description: "Seconds to wait.", schema: { type: string, pattern: '^[1-9][0-9]*$' } }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
  schemas:
    Name: { type: string, pattern: '^[a-z][a-z0-9_.-]{0,63}$' }
    Fingerprint: { type: string, pattern: '^sha256:[A-Za-z0-9_-]{43}$', description: "SHA-256 of the public key in a certificate, base64url." }
    Hash: { type: string, pattern: '^sha256:[0-9a-f]{64}$' }
    Empty: { type: object, additionalProperties: false }
    Live: { $ref: "openapi.yaml#/components/schemas/Live" }
    Ready: { $ref: "openapi.yaml#/components/schemas/Ready" }
    Group: { $ref: "openapi.yaml#/components/schemas/Group" }
    Status:
      oneOf:
        - { $ref: "#/components/schemas/Public" }
        - allOf:
            - { $ref: "openapi.yaml#/components/schemas/Status" }
            - { type: object, required: [stage, sealed, fingerprint] }
    Public:
      type: object
      additionalProperties: false
      required: [version, node, stage, sealed, ready]
      properties:
        version: { type: string }
        node: { $ref: "#/components/schemas/Name" }
        stage: { type: string, enum: [joining, pending, sealed, starting, ready, removed] }
        sealed: { type: boolean, description: "It has no keys." }
        ready: { type: boolean }
        cluster: { type: string, description: "The cluster id, 32 hex digits." }
        fingerprint: { $ref: "#/components/schemas/Fingerprint" }
        unseal: { $ref: "#/components/schemas/Unseal" }
        single_person: { type: boolean, description: "One person alone can read everything." }
    Shards:
      type: object
      additionalProperties: false
      required: [directory, shards]
      properties:
        directory: { $ref: "#/components/schemas/Group" }
        shards: { type: array, items: { $ref: "#/components/schemas/Group" } }
    Share:
      type: object
      additionalProperties: false
      required: [share]
      properties:
        share: { type: string, pattern: '^[ !#-\[\]-~]+$', maxLength: 4096 }
    Unseal:
      type: object
      additionalProperties: false
      required: [sealed, given, needed]
      properties:
        sealed: { type: boolean }
        given: { type: integer, minimum: 0, description: "Shares, since the first of this round." }
        needed: { type: integer, minimum: 0, description: "0 when unknown." }
        lapses_s: { type: integer, description: "Seconds after which the shares given are forgotten." }
    RecoveryShares:
      type: object
      additionalProperties: false
      required: [given, needed, lapses_s]
      properties:
        given: { type: integer }
        needed: { type: integer }
        lapses_s: { type: integer, description: "Until the shares are forgotten." }
        anew: { type: boolean, description: "Shares for another order were dropped." }
        ticket: { type: string, description: "With the last share: it names the recovery." }
    RecoveryTicket:
      type: object
      additionalProperties: false
      required: [ticket]
      properties:
        ticket: { type: string }
        confirm: { type: boolean }
    RecoveryProgress:
      type: object
      additionalProperties: false
      required: [state]
      properties:
        state: { type: string, enum: [planning, planned, recovering, recovered, failed] }
        error: { type: string }
        plan:
          type: object
          additionalProperties: false
          required: [alone, shards, wait_s]
          properties:
            alone: { type: boolean, description: "The directory goes on from one copy, and every other node is removed." }
            newest: { type: string, format: date-time, description: "Later erasures and revocations may be missing in that copy." }
            wait_s: { type: integer, description: "Until the leases of the missing nodes are over." }
            warnings: { type: array, items: { type: string } }
            shards:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [shard, had, kept]
                properties:
                  shard: { type: integer }
                  had: { type: integer, description: "Subjects, as the directory was last told." }
                  kept: { type: integer, description: "Subjects in the copy, less those who were erased since." }
                  node: { type: string, description: "That has the copy; absent if there is none." }
                  backup: { type: boolean, description: "The copy is in the folder of `from`." }
                  newest: { type: string, format: date-time, description: "Later writes may be missing in the copy." }
    Losses:
      type: object
      additionalProperties: false
      required: [losses]
      properties:
        losses: { type: array, items: { $ref: "openapi.yaml#/components/schemas/Loss" } }
    Nodes:
      type: object
      additionalProperties: false
      required: [nodes]
      properties:
        nodes: { type: array, items: { $ref: "#/components/schemas/Node" } }
    Node:
      type: object
      additionalProperties: false
      required: [name, state, alive, replicas, leads]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        state: { type: string, enum: [pending, member, draining, removed] }
        address: { type: string, description: "Of its cluster port." }
        api: { type: string, description: "Where callers reach it." }
        zone: { type: string, description: "What fails together." }
        fingerprint: { $ref: "#/components/schemas/Fingerprint" }
        alive: { type: boolean, description: "It was heard of lately." }
        here: { type: boolean, description: "It is the node that was asked." }
        boot: { type: integer, description: "The number of its latest start." }
        replicas: { type: integer }
        leads: { type: integer }
        waits: { type: boolean, description: "Until a custodian admits it." }
        drain:
          type: object
          additionalProperties: false
          required: [done, left]
          properties:
            leaders_only: { type: boolean }
            done: { type: boolean }
            left: { type: integer, description: "Replicas still there, or groups it leads with `leaders_only`." }
            nowhere: { type: boolean, description: "There is no other node for them." }
            detail: { type: string, description: "What it waits for, in words." }
        version: { type: string, description: "Of its program. Absent, as what follows, where the node does not answer." }
        level: { type: integer, description: "The newest level that its program knows; absent for 0." }
        disk_free: { type: integer, description: "Bytes that are free in its folder." }
        memory_free: { type: integer, description: "Bytes of records that deposits may still bring to it." }
        disk_low: { type: boolean, description: "Its disk is nearly full." }
        memory_low: { type: boolean, description: "Its record memory is nearly full." }
    Admission:
      type: object
      additionalProperties: false
      required: [fingerprint]
      properties:
        fingerprint: { $ref: "#/components/schemas/Fingerprint" }
    DrainOrder:
      type: object
      additionalProperties: false
      properties:
        leaders_only: { type: boolean, description: "Replicas stay: for a restart." }
        cancel: { type: boolean, description: "Ends a drain. Not with `leaders_only`." }
    Safety:
      type: object
      additionalProperties: false
      required: [safe, reasons]
      properties:
        safe: { type: boolean }
        reasons: { type: array, items: { type: string } }
    JoinOrder:
      type: object
      additionalProperties: false
      properties:
        ttl: { type: string, default: 1h, description: "From 1m to 168h." }
        count: { type: integer, minimum: 1, maximum: 64, default: 1 }
    JoinTokens:
      type: object
      additionalProperties: false
      required: [tokens]
      properties:
        tokens: { type: array, items: { type: string } }
    Grant:
      type: object
      additionalProperties: false
      required: [name, actions]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        actions: { type: array, items: { type: string } }
        fields: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_fields: { type: boolean, description: "Later ones too." }
        form: { type: string, enum: [plain, masked] }
        domains: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_domains: { type: boolean }
        purposes: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "None: no purpose need be named." }
        issuers: { type: array, items: { type: string } }
        all_issuers: { type: boolean }
        expires: { type: string, description: "RFC 3339; asked for also as a time such as 720h." }
        token_hash: { $ref: "#/components/schemas/Hash" }
        state: { type: string, enum: [live, suspended, expired, revoked], readOnly: true, description: "Of one that is there, or was." }
    Asked:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        token: { type: string, description: "If the principal is there and the node drew it." }
        hash: { $ref: "#/components/schemas/Hash" }
        expires: { type: string, format: date-time, description: "When the request lapses." }
    Approval:
      type: object
      additionalProperties: false
      required: [hash]
      properties:
        hash: { $ref: "#/components/schemas/Hash" }
    Principals:
      type: object
      additionalProperties: false
      required: [principals]
      properties:
        principals:
          type: array
          items: { $ref: "#/components/schemas/Grant" }
    Requests:
      type: object
      additionalProperties: false
      required: [requests]
      properties:
        requests:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [principal, hash, by, at, expires]
            properties:
              principal: { $ref: "#/components/schemas/Grant" }
              hash: { $ref: "#/components/schemas/Hash" }
              by: { $ref: "#/components/schemas/Name" }
              at: { type: string, format: date-time }
              expires: { type: string, format: date-time }
    Settings:
      type: object
      additionalProperties: false
      required: [settings]
      properties:
        settings: { type: array, items: { $ref: "#/components/schemas/Setting" } }
    Setting:
      type: object
      additionalProperties: false
      required: [name, value]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        value: { type: string }
        fixed: { type: string, description: "Why it can't be changed. Without it it can." }
    NewSetting:
      type: object
      additionalProperties: false
      required: [value]
      properties:
        value: { type: string, minLength: 1, maxLength: 64 }
    Domains:
      type: object
      additionalProperties: false
      required: [domains]
      properties:
        domains: { type: array, items: { $ref: "#/components/schemas/Name" } }
    Domain:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/Name" }
    AuditHeads:
      type: object
      additionalProperties: false
      required: [heads]
      properties:
        heads:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, life, seq, hash, at]
            properties:
              node: { $ref: "#/components/schemas/Name" }
              life: { type: string }
              seq: { type: integer, description: "Number of the latest entry." }
              hash: { type: string, pattern: '^[0-9a-f]{64}$', description: "Over it and all before it." }
              at: { type: string, format: date-time }
    Problem:
      type: object
      additionalProperties: false
      required: [type, title, status, instance]
      properties:
        type:
          type: string
          enum:
            - /problems/outcome-unknown
            - /problems/malformed
            - /problems/unauthenticated
            - /problems/denied
            - /problems/no-route
            - /problems/no-node
            - /problems/no-principal
            - /problems/method-not-allowed
            - /problems/conflict
            - /problems/state
            - /problems/too-large
            - /problems/media-type
            - /problems/fingerprint
            - /problems/share
            - /problems/join-token
            - /problems/schema
            - /problems/rate
            - /problems/sealed
            - /problems/starting
            - /problems/overloaded
            - /problems/unavailable
            - /problems/directory-stale
            - /problems/audit-unavailable
            - /problems/internal
        title: { type: string }
        status: { type: integer, minimum: 400, maximum: 599 }
        detail: { type: string, description: "What to do, in words." }
        instance: { type: string, pattern: '^[0-9a-f]{32}$', description: The id of the request. }
