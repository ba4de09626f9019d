openapi: 3.1.0
info:
  title: Cloakroom, operator port
  version: "1"
  summary: "Manage and monitor a cluster."
  description: |
    The API is JSON over HTTP/1.1 on `operator.listen`. That is a TLS port with a certificate from the cluster's own
    CA, or a unix socket that only the node's user can open. No call reads a value or takes a pseudonym:
    openapi.yaml describes those calls.

    Duplicate and unknown members are refused. Errors are `application/problem+json` (RFC 9457). 503 means that
    nothing was done. 504 (`outcome-unknown`) means that it may have been done, so check the current state. The
    audit log records each change before and after it is made.

    Every path answers OPTIONS without a token, and HEAD if it answers GET. `/livez`, `/readyz` and `/metrics` ignore
    unknown query parameters. A GET of a problem's `type` explains it in plain text. Every answer repeats the
    request's `Cloakroom-Request-Id` header, as openapi.yaml describes.
  license: { name: Apache 2.0, identifier: Apache-2.0 }
servers:
  - url: /
security:
  - token: []
tags:
  - { name: system, description: "Health and status" }
  - { name: keys, description: "Unsealing, backups and recovery" }
  - { name: nodes, description: "Members, settings and losses" }
  - { name: principals, description: "Callers and their grants" }
  - { name: domains, description: "Domains of pseudonyms" }
  - { name: audit, description: "The audit logs" }
paths:
  /livez:
    get:
      operationId: livez
      tags: [system]
      summary: "Check that the process is alive"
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
      summary: "Check that the node can serve"
      description: |
        The answer is 503 while no shard can serve at this node. `?verbose` shows the state of each shard.
        The header `Cloakroom-Level` has the newest cluster level that the node's program knows.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Verbose" }
        - name: caught-up
          in: query
          description: |
            Also answer 503 after each start, until the node's replicas have become voters and caught up once.
            While another node serves, that includes a search index that is making progress.
            After that, a rolling update may stop the next node.
          allowEmptyValue: true
          schema: { type: string, maxLength: 0 }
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
        A node that cannot check the token, such as a sealed one, shows only its state.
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
      summary: "Get the node's status"
      description: |
        A token with the action `status` or `operate` gets the full status. Without a token, or from a sealed node,
        you get only the public part.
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
      summary: "Get the cluster's CA certificates"
      description: |
        With `api.tls: internal`, these certificates verify the API of every node. The first has an Ed25519 key.
        The second has a P-256 key, and is missing on a node that has not had the keys yet.
      security: []
      responses:
        "200":
          description: "The answer."
          content:
            application/x-pem-file: { schema: { type: string } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/caller:
    get:
      operationId: getCaller
      tags: [system]
      summary: "Get the grant of the caller's own token"
      description: |
        Needs a valid token, but no action. The call also works while the cluster has no majority.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Grant" } }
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
  /v1/sys/keys:
    get:
      operationId: getKeys
      tags: [keys]
      summary: "Show the data key, its rotation and the shares"
      description: |
        Needs one of the actions `status`, `operate`, `custody`. During a rotation it asks all nodes.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Keys" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/keys/rotate:
    post:
      operationId: rotateKeys
      tags: [keys]
      summary: "Start a rotation of the data key"
      description: |
        Needs the action `operate`. 409 means that a rotation is under way.
        The rotation does not wait for the `removed_disks` that `GET /v1/sys/keys` names.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Keys" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/keys/rekey:
    post:
      operationId: openRekey
      tags: [keys]
      summary: "Request new shares, or fetch the result of that request again"
      description: |
        Needs the action `custody`. The request expires after 15 minutes. Once it gets its first share, it replaces any other request at this node.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/RekeyOrder" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/RekeyStatus" } }
        default: { $ref: "#/components/responses/Problem" }
    delete:
      operationId: cancelRekey
      tags: [keys]
      summary: "Discard new shares that are not active yet"
      description: |
        Needs the action `custody`. It fails if nothing waits. After a rekey, a request waits only once a share has approved it.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/keys/rekey/shares:
    post:
      operationId: approveRekey
      tags: [keys]
      summary: "Submit one current share to approve a request for new shares"
      description: |
        No token is needed. Once it has enough current shares, the node generates the new ones.
      security: []
      parameters:
        - { name: order, in: query, required: true, schema: { type: string } }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Share" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/RekeyStatus" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/keys/confirm:
    post:
      operationId: confirmShare
      tags: [keys]
      summary: "Confirm that a custodian has received a new share"
      description: |
        No token is needed. The new shares become active when all are confirmed. A share that is already active is accepted too.
      security: []
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Share" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/ConfirmedShare" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/seal:
    post:
      operationId: seal
      tags: [keys]
      summary: "Wipe the keys on all nodes"
      description: |
        Needs the action `operate` or `custody`, but no majority. Check each node in the answer. The node restarts
        sealed after it has answered, and its status then shows the progress of sealing the cluster.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                destroy_data: { type: boolean, description: "Seal although `recovery.mode` is `none`, which loses all data." }
      responses:
        "200":
          description: "This node is sealed."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Seal" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/unseal:
    post:
      operationId: unseal
      tags: [keys]
      summary: "Give one share of the recovery secret"
      description: |
        No token is needed, because a share is useless without the others. The node closes the connection after
        the answer.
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
        All shares must come with the same query. A different query drops the shares given so far. With the last
        share, the node unseals and makes a plan.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Gone" }
        - { $ref: "#/components/parameters/From" }
        - { name: new_keys, in: query, description: "Replaces the keys. The value is the hash of the recipients who get the new shares and tokens.", schema: { type: string } }
        - name: accept
          in: query
          description: "Lets a restored cluster show and store values. It cannot be combined with `gone` or `from`, and needs no confirmation."
          schema: { type: string, enum: [unknown-erasures] }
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
  /v1/sys/recovery/recipients:
    post:
      operationId: nameRecipients
      tags: [keys]
      summary: "Name the recipients of new shares and tokens"
      description: |
        The node remembers only the last list. Send the list before each share that requests new keys.
      security: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [custodians]
              properties:
                custodians: { type: array, items: { type: string }, description: "An age recipient for each share." }
                threshold: { type: integer, description: "How many shares are needed. The default is a majority." }
                operator: { type: string }
                access: { type: array, items: { type: string } }
                auditor: { type: string }
      responses:
        "200":
          description: "The value for `new_keys`."
          content:
            application/json:
              schema: { type: object, additionalProperties: false, required: [hash], properties: { hash: { type: string } } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/recovery:
    post:
      operationId: followRecovery
      tags: [keys]
      summary: "Get the progress of a recovery, or confirm its plan"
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
  /v1/sys/backups:
    post:
      operationId: takeBackup
      tags: [keys]
      summary: "Stream an encrypted backup"
      description: |
        Needs the action `backup` or `operate`. The HTTP status is sent before the outcome is known, so check
        the archive with `cloakroom backup verify`. If it ends early, the trailer `Cloakroom-Error` says why.
        The trailer `Cloakroom-Busy: true` says that the node is answering reads, which work on its machine should yield to.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                directory_only: { type: boolean, description: "Leave out the people." }
                audit: { type: boolean, description: "Add the audit logs of all nodes." }
      responses:
        "200":
          description: "The backup."
          content:
            application/x-tar: { schema: { type: string, format: binary } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/revert:
    post:
      operationId: revertFromBackup
      tags: [keys]
      summary: "Restore the values of selected people from backups"
      description: |
        Needs the action `operate` and, except for a dry run, the approval of a second person. It is safe to repeat.

        The body is one line of JSON, followed by a backup. The line has `people`, with up to 20,000 rows of `id`, `actions`,
        `fields`, `principal`, `first` and `last`, as a query for changes gives them. It may have the booleans `dry_run`,
        `overwrite` and `accept_gaps`. The command line adds `parts`, so that one approval covers
        several calls. If it sends several backups back to back, it adds `backups` instead, with the `part`, `hash`, `size` and
        `completed` of each.
      requestBody:
        required: true
        content:
          application/octet-stream: { schema: { type: string, format: binary } }
      responses:
        "200":
          description: "What was done, or would be done, for each row."
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [people, list]
                properties:
                  list: { type: string, description: "The hash of the list, as an approver sees it." }
                  period_end: { type: string, format: date-time, description: "Set if the list reaches beyond the request for approval. No later change is undone." }
                  gaps: { type: array, items: { $ref: "#/components/schemas/AuditGap" } }
                  people:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [id]
                      properties:
                        id: { type: string }
                        fields: { type: array, items: { type: string }, description: "The fields that were reverted." }
                        cancelled: { type: boolean, description: "A scheduled erasure was cancelled." }
                        skipped: { type: object, additionalProperties: { type: array, items: { type: string } }, description: "The fields that were skipped, grouped by reason." }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/last:
    put:
      operationId: noteBackup
      tags: [keys]
      summary: "Record that a backup was stored and read back"
      description: |
        Needs the action `backup` or `operate`. The status and the metrics then show the backup, unless a later one is recorded.
        Send the newest cluster level whose backups your program reads in the header `Cloakroom-Level`, here and when you compare a backup.
        A call without the node's newest level keeps an upgraded cluster's level from rising for two days.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [manifest, signature]
              properties:
                manifest: { type: string, format: byte, description: "The archive's `manifest.json`." }
                signature: { type: string, format: byte, description: "The archive's `manifest.sig`." }
      responses:
        "200":
          description: "The backup is recorded."
          content:
            application/json: { schema: { type: object } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/compare:
    post:
      operationId: compareBackup
      tags: [keys]
      summary: "Say whether anything has changed since a backup"
      description: |
        Needs the action `backup` or `operate`. Reading data and recording a backup do not count as changes.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [manifest, signature]
              properties:
                manifest: { type: string, format: byte, description: "The archive's `manifest.json`." }
                signature: { type: string, format: byte, description: "The archive's `manifest.sig`." }
      responses:
        "200":
          description: "The result."
          content:
            application/json:
              schema:
                type: object
                required: [changed]
                properties:
                  changed: { type: boolean, description: "Also true if this node lacks a replica of a shard." }
                  undone: { type: boolean, description: "The backup may lack a revert or a cancelled erasure, so the next one is urgent." }
                  urgent_index: { type: integer, description: "The directory's log index of the last erasure, restriction, objection, hold, block, revocation, grant update or confirmation of a new share. A backup whose `directory.snap` has a lower index lacks it." }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/audit:
    get:
      operationId: listAuditFiles
      tags: [keys]
      summary: "List the files of all audit logs"
      description: |
        Needs the action `backup` or `operate`.
      responses:
        "200":
          description: "The files of each log, oldest first."
          content:
            application/json:
              schema:
                type: object
                required: [epoch]
                properties:
                  epoch: { type: integer, description: "The epoch of the key that encrypts pieces now." }
                  files: { type: array, items: { $ref: "#/components/schemas/AuditFile" } }
                  gaps: { type: array, items: { type: string }, description: "The nodes that did not list all their files, each with the reason." }
                  unreadable: { type: integer, description: "How many of the gaps are only about one file." }
                  node: { type: string, description: "The node that answers." }
                  members: { type: array, items: { type: string }, description: "The nodes that may have begun a log." }
                  lowest: { type: integer, description: "The oldest epoch that is not retired." }
                  retired: { type: object, additionalProperties: { type: array, items: { type: string } }, description: "By node, the ids of the last files that `audit.keep` has deleted." }
                  chains: { type: array, items: { $ref: "#/components/schemas/AuditChain" }, description: "The hash chains that members write, and the ended ones that were trimmed." }
        default: { $ref: "#/components/responses/Problem" }
    put:
      operationId: returnAuditBackup
      tags: [keys]
      summary: "Return a saved piece of a lost node's audit log"
      description: |
        Needs the action `backup` or `operate`. The node checks the signature, appends the bytes that its copy lacks, and ends the copy with a gap.
        It is safe to repeat. The answer is 409 if the node lacks the bytes before the piece or has too little room, or if a member still writes that log.
      parameters:
        - { name: piece, in: query, required: true, schema: { type: string }, description: "The name of the piece in the folder." }
        - { name: last, in: query, schema: { type: boolean }, description: "No further piece of this log follows." }
      requestBody:
        required: true
        content:
          application/octet-stream: { schema: { type: string, format: binary } }
      responses:
        "200":
          description: "The node has the bytes."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: takeAuditBackup
      tags: [keys]
      summary: "Get an encrypted piece of an audit log"
      description: |
        Needs the action `backup` or `operate`. The piece has up to 4 MiB, and only the cluster's keys open it. The answer is 409 if the file or the epoch has changed.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [file, epoch]
              properties:
                file: { $ref: "#/components/schemas/AuditFile" }
                epoch: { type: integer }
                from: { type: integer, description: "The offset at which the piece begins: `saved`, or up to 1 MiB less." }
                saved: { type: integer, description: "Where the caller's last piece of this file ends." }
                tag: { type: string, description: "The tag of that piece." }
      responses:
        "200":
          description: "The piece."
          content:
            application/json:
              schema:
                type: object
                properties:
                  data: { type: string, format: byte }
                  to: { type: integer, description: "The offset at which the piece ends." }
                  tag: { type: string }
                  differs: { type: boolean, description: "There is no piece, because the file no longer has the bytes of the caller's last one." }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/audit/rewrap:
    post:
      operationId: rewrapAuditBackup
      tags: [keys]
      summary: "Encrypt a saved piece of an audit log with the current key"
      description: |
        Needs the action `backup` or `operate`. The node checks the signature, and stores nothing. The answer is 409 if the current key has another epoch.
      parameters:
        - { name: piece, in: query, required: true, schema: { type: string }, description: "The name of the piece in the folder." }
        - { name: epoch, in: query, required: true, schema: { type: integer }, description: "The epoch of the current key." }
      requestBody:
        required: true
        content:
          application/octet-stream: { schema: { type: string, format: binary } }
      responses:
        "200":
          description: "The piece."
          content:
            application/json:
              schema:
                type: object
                properties:
                  data: { type: string, format: byte }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/backups/store:
    get:
      operationId: listBackupStores
      tags: [keys]
      summary: "List the reported folders of backups"
      description: |
        Needs the action `backup` or `operate`.
      responses:
        "200":
          description: "The last report on each folder."
          content:
            application/json:
              schema:
                type: object
                required: [level]
                properties:
                  level: { type: integer, description: "The cluster's level." }
                  stores: { type: array, items: { type: object, description: "Has the members that `PUT` takes." } }
        default: { $ref: "#/components/responses/Problem" }
    put:
      operationId: reportBackups
      tags: [keys]
      summary: "Record what a folder of backups holds"
      description: |
        Needs the action `backup` or `operate`. Receipts about files repeat the report, which the cluster cannot check.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties:
                id: { type: string, description: "Identifies the folder. Without it, the reports with that name are removed." }
                name: { type: string, description: "The folder's path or URL." }
                max_age_s: { type: integer, description: "May be absent." }
                every_s: { type: integer, description: "How often the caller checks for changes." }
                oldest: { type: array, items: { type: array, items: { type: integer } }, description: "The generation and log index of each shard's oldest snapshot. Absent if they are unknown." }
                unbounded: { type: boolean, description: "Some of the backups are not deleted when they reach the maximum age." }
                usable_from: { type: string, format: date-time, description: "The time of the oldest backup that a revert can use. Only the called node remembers it, until it stops." }
                usable_epoch: { type: integer, description: "The lowest key epoch that this backup needs." }
                saved: { type: string, format: date-time, description: "When the last backup in the folder began." }
                by: { type: string, description: "The principal that saves there. The default is the caller." }
                failure: { type: string, description: "Why the last attempt has failed. It may begin with the code `not-mounted`, `hidden` or `abandoned`, and a colon. The first 1,000 bytes are kept." }
                earlier: { type: integer, description: "The backups from before a restore or a loss that nothing deletes." }
                diverged: { type: integer, description: "The backups of this cluster that are not in its history." }
                predecessor: { type: string, description: "The fingerprint of another cluster that saved people there until this one began to." }
                stuck: { type: string, description: "Names a file that the caller cannot read or delete. Only the called node remembers this and the members below, until it stops." }
                only_logs: { type: array, items: { type: string }, description: "The nodes with audit files that only the folder has." }
                audit_gap: { type: string, description: "A running node whose log is not all saved, with the reason." }
                audit_nearly_full: { type: boolean, description: "The audit logs take over 80 % of the room that the disk has for them." }
                other_history: { type: array, items: { type: string }, description: "The names of the one or two files that restore the latest backup of another history. It needs level 11." }
      responses:
        "200":
          description: "The report is recorded."
          content:
            application/json: { schema: { type: object } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/losses:
    get:
      operationId: listLosses
      tags: [nodes]
      summary: "The losses that can be accepted"
      description: |
        Needs the action `operate`. The answer is 409 while a node still has a copy of a stopped shard.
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
      summary: "Accept losses"
      description: |
        Needs the action `operate`. A stopped shard restarts empty.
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
      summary: "Record that a removed node's disk is wiped"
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
      summary: "Remove a node permanently"
      description: |
        Needs the action `operate`. Drain the node first, or pass `dead=true` if it will not come back.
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
      summary: "Admit a waiting node, so that it gets the keys"
      description: |
        Needs the action `custody`. In a single-person cluster, `operate` is enough.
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
  /v1/sys/addresses:
    post:
      operationId: setAddresses
      tags: [nodes]
      summary: "Set the new addresses of nodes"
      description: |
        Needs the action `operate` or `custody`. This node sends the keys to a new address only after an operator and a custodian have both
        submitted it here within an hour. In a single-person cluster, one call is enough. A node that was unsealed accepts the
        call without a majority.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Addresses" } }
      responses:
        "200":
          description: "The addresses are recorded."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Moves" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/nodes/{name}/drain:
    post:
      operationId: drainNode
      tags: [nodes]
      summary: "Move a node's leaders and replicas to the others"
      description: |
        Needs the action `operate`. The call returns immediately. The node's `drain` member shows the progress.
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
      summary: "Check whether a node can stop now"
      description: |
        From level 11 on, answers about other nodes count this one as stopped after a yes, until it has restarted or for a minute.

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
    get:
      operationId: listJoinTokens
      tags: [nodes]
      summary: "List the join tokens that can still be used"
      description: |
        Needs the action `operate`. The answer contains only hashes.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/UnusedJoinTokens" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: createJoinTokens
      tags: [nodes]
      summary: "Create join tokens, one for each new node"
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
      summary: "List principals and their grants"
      description: |
        Needs one of the actions `access`, `audit`. The answer contains no tokens.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Principals" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: askPrincipal
      tags: [principals]
      summary: "Request a principal"
      description: |
        Needs the action `access`. The principal exists once a second person approves the answer's `hash`. If no
        approval is needed, it exists immediately. In that case you can omit `token_hash`, and the answer contains
        the token.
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
      summary: "Approve a request"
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
  /v1/sys/principals/{name}/budgets:
    post:
      operationId: setBudgets
      tags: [principals]
      summary: "Change how many people a principal may read"
      description: |
        Needs the action `access`. A change that lets the principal read more needs a second
        person's approval. The call returns when the change applies on every node.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                budgets: { type: array, maxItems: 4, items: { type: string }, description: "Replaces all budgets. Give limits such as 100/1m, or the single word none." }
                unblock: { type: boolean, description: "Unblocks the budgets after a recovery has blocked them." }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/grant:
    post:
      operationId: updateGrant
      tags: [principals]
      summary: "Change what a principal may do, and keep its token"
      description: |
        Needs the action `access`. If creating the wider grant would need an approval, widening it gets 409
        `approval-needed` until a second person has approved. The call returns when the change applies on every node.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/GrantChange" } }
      responses:
        "200":
          description: "Done."
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [changes]
                properties:
                  changes: { type: array, items: { type: string }, description: "The changes in human-readable form. Empty if the grant already matched the request." }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/confirm:
    post:
      operationId: confirmPrincipal
      tags: [principals]
      summary: "Allow a principal that was created without approval to change stored people"
      description: |
        Needs the action `access`. It answers 409 `approval-needed` until a second person has approved.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/rotate:
    post:
      operationId: rotateToken
      tags: [principals]
      summary: "Give a principal a new token in addition to the old one"
      description: |
        Needs the action `access`. The call returns when the change applies on every node.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Rotation" } }
      responses:
        "200":
          description: "Done."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Tokens" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/end-old-tokens:
    post:
      operationId: endOldTokens
      tags: [principals]
      summary: "Revoke all of a principal's tokens except the newest"
      description: |
        Needs the action `access`. The call returns when the change applies on every node.
      parameters:
        - { $ref: "#/components/parameters/Name" }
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
        Needs the action `access`. The call returns when the suspension applies on every node.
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
      summary: "Resume a suspended principal"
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
  /v1/sys/principals/{name}/reinstate:
    post:
      operationId: reinstateApprover
      tags: [principals]
      summary: "Give one share to resume or create an approver"
      description: |
        No token is needed. As many shares as are needed to unseal must reach one node within 15 minutes, all with the same
        name and query. With the last one, the node makes the change and returns when it applies on every node.
      security: []
      parameters:
        - { $ref: "#/components/parameters/Name" }
        - name: token_hash
          in: query
          description: "A new token for the approver. It is required if no principal has this name yet."
          schema: { $ref: "#/components/schemas/Hash" }
        - name: revoke
          in: query
          description: "Principals to revoke in the same step."
          schema: { type: array, items: { $ref: "#/components/schemas/Name" } }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Share" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/ReinstateStatus" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/principals/{name}/revoke:
    post:
      operationId: revokePrincipal
      tags: [principals]
      summary: "Revoke a principal permanently, or withdraw the request for it"
      description: |
        Needs the action `access`. The call returns when the revocation applies on every node.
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
      summary: "List the requests that await approval"
      description: |
        Needs one of the actions `access`, `custody`, `audit`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Requests" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/approvals:
    get:
      operationId: listApprovals
      tags: [principals]
      summary: "List the actions that need a second person"
      description: |
        Needs one of the actions `access`, `custody`, `audit`, `schema-write`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Approvals" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/approvals/approve:
    post:
      operationId: approveAction
      tags: [principals]
      summary: "Approve an action, so that the requester can repeat it within 24 hours"
      description: |
        Needs one of the actions `access`, `custody`.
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
  /v1/sys/approvals/reject:
    post:
      operationId: rejectAction
      tags: [principals]
      summary: "Reject an action, or withdraw your own"
      description: |
        Needs one of the actions `access`, `custody`, `audit`, `schema-write`, `operate`.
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
  /v1/sys/platforms:
    get:
      operationId: listPlatforms
      tags: [principals]
      summary: "List the platforms, and why JWTs were refused"
      description: |
        Needs one of the actions `access`, `operate`, `custody`, `audit`.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Platforms" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: setPlatform
      tags: [principals]
      summary: "Add or change a platform whose JWTs the cluster accepts"
      description: |
        Needs the action `access` and a second person's approval. The call returns when the change applies on every node.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/Platform" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/PlatformResult" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/platforms/{name}/remove:
    post:
      operationId: removePlatform
      tags: [principals]
      summary: "End the trust in a platform"
      description: |
        Needs the action `access`. The call returns when the change applies on every node.
      parameters:
        - { $ref: "#/components/parameters/Name" }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Empty" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/domains:
    get:
      operationId: listDomains
      tags: [domains]
      summary: "List the domains"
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
      summary: "Create a domain, which can never be removed"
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
      summary: "List the cluster's settings"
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
      summary: "Change a setting on all nodes"
      description: |
        Needs the action `operate`. A `level` below the present one changes nothing, and the answer has the present level.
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
  /v1/sys/audit/readers:
    post:
      operationId: queryReaders
      tags: [audit]
      summary: "Show who has read and changed a person"
      description: |
        Needs the action `audit`. An incomplete answer also has the status 200, so check `complete`.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/ReadersQuery" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Readers" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/audit/seen:
    post:
      operationId: querySeen
      tags: [audit]
      summary: "List the people whom a principal has read"
      description: |
        Needs the action `audit`. The first call asks for the approval of a second person. Check `complete` on every page.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/SeenQuery" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Seen" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/audit/export:
    post:
      operationId: exportAudit
      tags: [audit]
      summary: "List or fetch the files of a node's audit log"
      description: |
        Needs the action `audit`. Without `file`, the answer lists the files.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/AuditExport" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/AuditPiece" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/canaries:
    get:
      operationId: listCanaries
      tags: [audit]
      summary: "List the canaries"
      description: |
        Needs the action `audit`. The list has no pseudonyms.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/Canaries" } }
        default: { $ref: "#/components/responses/Problem" }
    post:
      operationId: addCanary
      tags: [audit]
      summary: "Mark a stored person as a canary"
      description: |
        Needs the action `audit`. The call is safe to repeat.
        With `access.dual_control`, a canary that suspends gets 409 `approval-needed` until a second person has approved it.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/AddCanary" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { type: object } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/canaries/{name}:
    delete:
      operationId: removeCanary
      tags: [audit]
      summary: "Stop treating a person as a canary"
      description: |
        Needs the action `audit`. The person stays stored.
      parameters:
        - $ref: "#/components/parameters/Name"
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { type: object } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/audit/heads:
    get:
      operationId: listAuditHeads
      tags: [audit]
      summary: "List the recorded positions of the audit logs"
      description: |
        Needs one of the actions `audit`, `operate`. `cloakroom audit verify` checks a log file against these
        positions.
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { $ref: "#/components/schemas/AuditHeads" } }
        default: { $ref: "#/components/responses/Problem" }
  /v1/sys/audit/losses:
    post:
      operationId: acceptAuditLoss
      tags: [audit]
      summary: "Accept that audit entries are lost"
      description: |
        Needs the action `audit`. It gets 409 `approval-needed` until a second person has approved it.
        `cloakroom audit verify --json` lists the losses as `unaccepted`. The call is safe to repeat.
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: "#/components/schemas/AuditLosses" } }
      responses:
        "200":
          description: "The answer."
          content:
            application/json: { schema: { type: object } }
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
      description: "The absolute path of a backup file, or of a node's copied folder, on this node's machine."
      schema: { type: string }
    Shard:
      name: shard
      in: query
      description: "The default is every shard that has a loss."
      schema: { type: array, items: { type: integer, minimum: 0 } }
    Dead:
      name: dead
      in: query
      description: "The node will not come back. Its replicas are rebuilt from the others."
      schema: { type: boolean, default: false }
  responses:
    Problem:
      description: "The call was refused or failed. `type` says why."
      headers:
        Cache-Control: { description: "The answer must not be cached.", required: true, schema: { type: string, const: no-store } }
        Retry-After: { description: "Seconds to wait.", schema: { type: string, pattern: '^[1-9][0-9]*$' } }
      content:
        application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } }
  schemas:
    AuditFile:
      type: object
      required: [node, handle, size]
      properties:
        node: { type: string, description: "The node that has the file." }
        removed: { type: string, description: "The node that wrote it, if that was an earlier one." }
        handle: { type: string }
        first: { type: integer, description: "The number of the first entry." }
        start: { type: string, format: date-time, description: "The time of the first entry." }
        size: { type: integer }
        needed: { type: integer, description: "The size without the backups' own entries at the end." }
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
        empty: { type: boolean, description: "The node runs with `--wait`, and its folder does not belong to a cluster yet." }
        sealed: { type: boolean, description: "The node does not have the keys." }
        ready: { type: boolean }
        cluster: { type: string, description: "The cluster id, 32 hex digits." }
        fingerprint: { $ref: "#/components/schemas/Fingerprint" }
        cluster_fingerprint: { type: string, description: "The fingerprint of the key that signs the cluster's backups. A node gives it in the stage `ready`." }
        unseal: { $ref: "#/components/schemas/Unseal" }
        reason: { type: string, description: "Why a node that has its keys is not ready, if it knows." }
        advice: { type: string, description: "Why this node, or a node whose address has changed, cannot rejoin the cluster, and which command fixes that." }
        waits_for: { description: "What the start of the node waits for, and the remedy, if it knows.", type: object, additionalProperties: false, required: [kind, text, action], properties: { kind: { type: string }, text: { type: string }, action: { type: string } } }
        disk_failed: { type: boolean, description: "The node's folder was deleted, or its disk has failed or is frozen." }
        old_folders:
          type: object
          description: "Which outdated copies of folders keep this node from serving, and how to fix that."
          additionalProperties: false
          required: [kind, text, action]
          properties: { kind: { type: string }, text: { type: string }, action: { type: string } }
        seal: { $ref: "#/components/schemas/Seal" }
        unknown_since: { type: string, format: date-time, description: "The cluster was restored, and custodians have not accepted that erasures from this time on are unknown. A sealed node may not know it." }
        earlier_restore: { $ref: "#/components/schemas/EarlierRestore" }
        share_commands: { type: string, description: "Why the share commands of a sealed node did not return a share." }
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
    Seal:
      type: object
      description: "A request to seal the cluster, and its progress."
      additionalProperties: false
      required: [at, nodes]
      properties:
        at: { type: string, format: date-time }
        nodes:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, sealed, stored]
            properties:
              name: { $ref: "#/components/schemas/Name" }
              sealed: { type: boolean, description: "It has stopped serving, and its keys are wiped or about to be wiped." }
              stored: { type: boolean, description: "The node has stored the request on its disk." }
              reason: { type: string, description: "Why it is not sealed." }
              age_ms: { type: integer, description: "How long ago the node was asked. Absent for the answering node." }
    Unseal:
      type: object
      additionalProperties: false
      required: [sealed, given, needed]
      properties:
        sealed: { type: boolean }
        given: { type: integer, minimum: 0, description: "The number of shares given in this round." }
        needed: { type: integer, minimum: 0, description: "The number of shares needed, or 0 if that is unknown." }
        lapses_s: { type: integer, description: "Seconds until the submitted shares are discarded." }
    EarlierRestore:
      type: object
      description: "The restored backup is of a cluster that was itself restored. If that was a rehearsal, it lacks the original's later erasures."
      additionalProperties: false
      properties:
        unknown_since: { type: string, format: date-time, description: "The earliest time from which one of those restores lacked erasures, if the node knows it." }
        incomplete: { type: boolean, description: "There may have been a restore whose time the node does not know." }
    RecoveryShares:
      type: object
      additionalProperties: false
      required: [given, needed, lapses_s]
      properties:
        given: { type: integer }
        needed: { type: integer }
        lapses_s: { type: integer, description: "Seconds until the submitted shares are discarded." }
        anew: { type: boolean, description: "Shares given with a different query were dropped." }
        unknown_since: { type: string, format: date-time, description: "With `accept`: erasures, revocations and flags are unknown from then on." }
        earlier_restore: { $ref: "#/components/schemas/EarlierRestore" }
        accepted: { type: boolean, description: "With `accept`: the restore was accepted before, and the share was not needed." }
        ticket: { type: string, description: "Identifies the recovery. It comes with the last share." }
    Keys:
      type: object
      additionalProperties: false
      required: [version, epoch, lowest_epoch, rotated, phase]
      properties:
        version: { type: integer, description: "The version of the keyring." }
        epoch: { type: integer, description: "The number of the data key that encrypts new data." }
        lowest_epoch: { type: integer, description: "The number of the oldest data key that is not retired." }
        rotated: { type: string, format: date-time, description: "When the latest rotation began, or the cluster was created." }
        next: { type: string, format: date-time, description: "When `keys.rotate_every` starts the next rotation." }
        phase: { type: string, enum: [idle, stage, switch, rewrap, forget, retire] }
        since: { type: string, format: date-time }
        stuck: { type: boolean }
        records_left: { type: integer }
        waits_for: { type: array, items: { type: string }, description: "What the current phase is waiting for, in human-readable form." }
        removed_disks:
          type: array
          items: { type: string }
          description: >-
            The removed nodes whose disks may hold writes that a shard has lost. After a rotation, the cluster's keys no
            longer open their logs. `keys.rotate_every` starts no rotation meanwhile.
        shares: { $ref: "#/components/schemas/ShareSet" }
        new_shares: { $ref: "#/components/schemas/ShareSet" }
    ShareSet:
      type: object
      additionalProperties: false
      required: [fingerprint, threshold, count]
      properties:
        fingerprint: { type: string }
        threshold: { type: integer }
        count: { type: integer }
        since: { type: string, format: date-time, description: "When it replaced another set." }
        unconfirmed: { type: array, items: { type: integer }, description: "The shares that must still be confirmed before this set becomes active." }
    RekeyOrder:
      type: object
      additionalProperties: false
      required: [custodians]
      properties:
        custodians: { type: array, items: { type: string }, description: "One age recipient for each share." }
        threshold: { type: integer, description: "How many shares are needed. The default is a majority." }
        revoke: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "Custodians to revoke with the old shares." }
    RekeyStatus:
      type: object
      additionalProperties: false
      required: [order, given, needed, lapses_s]
      properties:
        order: { type: string }
        given: { type: integer }
        needed: { type: integer }
        lapses_s: { type: integer }
        anew: { type: boolean, description: "Shares that were submitted for another request were discarded." }
        new_shares: { $ref: "#/components/schemas/ShareSet" }
        deliveries: { type: array, items: { type: string, format: byte }, description: "Each new share, as an age file for its custodian." }
    ConfirmedShare:
      type: object
      additionalProperties: false
      required: [number, shares]
      properties:
        number: { type: integer }
        shares: { $ref: "#/components/schemas/ShareSet" }
        completed: { type: boolean, description: "This confirmation has activated the new shares." }
    ReinstateStatus:
      type: object
      additionalProperties: false
      required: [done, given, needed, others, lapses_s]
      properties:
        done: { type: boolean }
        given: { type: integer }
        needed: { type: integer }
        others: { type: integer, description: "Shares that were given with another name or query." }
        lapses_s: { type: integer, description: "Seconds until the oldest share stops counting." }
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
            alone: { type: boolean, description: "The directory recovers from one copy, and every other node is removed." }
            newest: { type: string, format: date-time, description: "The time of that copy. Later erasures and revocations may be missing." }
            wait_s: { type: integer, description: "Seconds until the leases of the missing nodes end." }
            unloaded: { type: integer, description: "How many shards an accepted restore has yet to load." }
            shares: { type: string, description: "The fingerprint of the shares that are in force afterwards. Absent with new keys." }
            earlier_restore: { $ref: "#/components/schemas/EarlierRestore" }
            new_keys:
              type: object
              description: "The keys that become active when the plan is confirmed."
              additionalProperties: false
              required: [cluster, fingerprint, recovery, threshold, files]
              properties:
                cluster: { $ref: "#/components/schemas/Fingerprint" }
                fingerprint: { $ref: "#/components/schemas/Fingerprint" }
                recovery: { type: string, description: "The fingerprint of the new shares." }
                threshold: { type: integer }
                files:
                  type: array
                  description: "Each share and token, as an age file for one person."
                  items:
                    type: object
                    additionalProperties: false
                    required: [name, for, what, data]
                    properties: { name: { type: string }, for: { type: string }, what: { type: string }, data: { type: string, contentEncoding: base64 } }
            warnings: { type: array, items: { type: string } }
            shards:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [shard, had, kept]
                properties:
                  shard: { type: integer }
                  had: { type: integer, description: "The number of subjects last reported to the directory." }
                  kept: { type: integer, description: "The number of subjects in the copy, minus those erased since." }
                  node: { type: string, description: "The node that has the copy; absent if there is no copy." }
                  backup: { type: boolean, description: "The copy is in the backup that `from` names." }
                  newest: { type: string, format: date-time, description: "The time of the copy. Later writes may be missing." }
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
        address: { type: string, description: "The address of its cluster port." }
        api: { type: string, description: "Where callers reach it." }
        zone: { type: string, description: "Its failure zone, such as a rack." }
        fingerprint: { $ref: "#/components/schemas/Fingerprint" }
        alive: { type: boolean, description: "The node was heard from recently." }
        here: { type: boolean, description: "This is the node that answered the call." }
        boot: { type: integer, description: "The number of its latest start." }
        replicas: { type: integer }
        leads: { type: integer }
        move_needs: { type: string, description: "Whose approval of `asks_from` is still missing after the first approval: `operator` or `custodian`." }
        asks_from: { type: string, description: "A new address from which the node asks for the keys." }
        waits: { type: boolean, description: "The node waits for a custodian to admit it." }
        machine:
          type: object
          description: "What the node had on its machine at its start, and no drain moves. Absent if it did not answer."
          additionalProperties: false
          properties:
            share_files: { type: array, items: { type: string }, description: "The paths of its shares." }
            share_commands: { type: integer, description: "The number of its share commands." }
            token_files: { type: array, items: { type: string }, description: "The paths of the tokens in the folder of `cloakroom up`." }
            backup_to: { type: string, description: "Where `cloakroom up` saves backups." }
        drain:
          type: object
          additionalProperties: false
          required: [done, left]
          properties:
            leaders_only: { type: boolean }
            done: { type: boolean }
            left: { type: integer, description: "The number of replicas left, or with `leaders_only` of groups that it still leads." }
            nowhere: { type: boolean, description: "No other node can take the replicas." }
            shortage:
              type: object
              description: "Present if the reason for `nowhere` is that the other nodes lack room."
              required: [bytes, text, action]
              properties:
                bytes: { type: integer }
                shards: { type: array, items: { type: integer }, description: "Shards that have too few copies now because of it." }
                text: { type: string }
                action: { type: string, description: "How many nodes, or how much memory, would end it." }
            detail: { type: string, description: "What the drain is waiting for." }
            set_aside: { type: string, description: "The folder in which the node keeps old logs until no shard is stopped or has a loss. The drain is not done until then." }
            audit:
              type: object
              description: "The copy of the node's audit log to another node, once no replica is left. Each request for this node's details continues the copying."
              required: [state]
              properties:
                state: { type: string, enum: [copying, done, skipped, failed] }
                to: { type: string }
                reason: { type: string, description: "Why it was skipped, or has failed." }
        version: { type: string, description: "Its program's version. This and the following members are absent if the node does not answer." }
        level: { type: integer, description: "The highest level that its program supports." }
        disk_free: { type: integer, description: "Bytes that are free in its folder." }
        memory_free: { type: integer, description: "Bytes of record memory left for deposits." }
        disk_low: { type: boolean, description: "Its disk is nearly full." }
        memory_low: { type: boolean, description: "Its record memory is nearly full." }
        memory_room: { type: integer, description: "Bytes of record memory that deposits may fill in all. Its fill is 1 - `memory_free` / `memory_room`. Absent if unknown." }
        memory_reclaimable: { type: integer, description: "Bytes of record memory that compaction is about to free." }
        read_replicas: { type: integer, description: "Its read replicas, which do not count in `replicas`." }
        read_replicas_ready: { type: integer, description: "Those of them that answer reads." }
        read_replicas_reason: { type: string, description: "Why it lacks read replicas of some shards, although they are turned on. The text is for people, and may change." }
        recent_reads: { type: integer, description: "The requests that have read people at the node in the last minute. Absent if the node did not answer." }
    Addresses:
      type: object
      additionalProperties: false
      required: [addresses]
      properties:
        addresses:
          type: object
          description: "Maps each node's name to the host:port of its cluster port."
          minProperties: 1
          maxProperties: 64
          additionalProperties: { type: string }
    Moves:
      type: object
      additionalProperties: false
      required: [moves]
      properties:
        moves:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, registered, address]
            properties:
              node: { $ref: "#/components/schemas/Name" }
              registered: { type: string, description: "The address that was registered so far." }
              address: { type: string }
              needs: { type: string, enum: [operator, custodian], description: "Who must still submit the same address." }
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
        leaders_only: { type: boolean, description: "Moves only the leaders, as before a restart." }
        cancel: { type: boolean, description: "Ends a drain. It cannot be combined with `leaders_only`." }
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
    UnusedJoinTokens:
      type: object
      additionalProperties: false
      required: [seconds_left]
      properties:
        seconds_left: { type: object, additionalProperties: { type: integer }, description: "How long each token is still valid, by the SHA-256 of its secret in hex." }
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
        actions:
          type: array
          items: { type: string }
          description: |
            Some of `deposit`, `update`, `resolve`, `read`, `search`, `erase`, `schema-read`, `schema-write`, `status`,
            `metrics`, `events`, `operate`, `access`, `custody`, `audit`, `rights`, `delegate`, `backup` and `schedule-erase`.
            `search` needs the form `plain`.
        fields: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_fields: { type: boolean, description: "Includes fields that are declared later. Only reports and erasures get the gateway's field sign_in by it." }
        form: { type: string, enum: [plain, masked] }
        domains: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_domains: { type: boolean }
        purposes: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "If empty, the caller need not name a purpose." }
        any_purpose: { type: boolean, description: "The grant gives access to people and is not limited to any purpose." }
        issuers: { type: array, items: { type: string } }
        all_issuers: { type: boolean }
        budgets: { type: array, maxItems: 4, items: { type: string }, description: "Limits on distinct people, such as 100/1m, or the single word none. With access.strict, a grant that reads gets 20000/1h by default." }
        require_actor: { type: boolean, description: "Calls about people need the header Cloakroom-Actor." }
        actor_budgets: { type: array, maxItems: 4, items: { type: string }, description: "Budgets for each actor. They imply require_actor." }
        erase_budgets: { type: array, maxItems: 4, items: { type: string }, description: "Limits on the distinct people whom it erases, at once or with a delay. Without any, a new grant that erases gets 100/1h and 500/24h. The single word none sets no limit." }
        change_budgets: { type: array, maxItems: 4, items: { type: string }, description: "Limits on the distinct stored people whom it changes. Without any, a new grant that writes gets 1000/1h and 5000/24h. The single word none sets no limit." }
        erase_delay: { type: string, description: "How long an erasure by the action schedule-erase can be cancelled: 1s to 365d, by default 7d." }
        warnings: { $ref: "#/components/schemas/GrantWarnings" }
        used:
          type: array
          readOnly: true
          items:
            type: object
            additionalProperties: false
            required: [budget, people, reserved]
            properties:
              budget: { type: string }
              kind: { type: string, enum: [change, erase], description: "Absent for a budget of reads." }
              people: { type: integer }
              reserved: { type: integer, description: "The further part of the budget that nodes have reserved, or that a recovery has blocked." }
        expires: { type: string, description: "An RFC 3339 time. A request may also give a duration such as 720h." }
        token_hash: { $ref: "#/components/schemas/Hash" }
        wrap: { type: string, description: "Makes token_hash the hash of a single-use code that lasts this long, such as 24h." }
        workload: { type: string, description: "PLATFORM/SUB. The JWTs of that workload take the place of a token, so leave out token_hash." }
        if_not_exists: { type: boolean, writeOnly: true, description: "Succeed without a change if a live principal has this name, grant and token_hash." }
        tokens: { $ref: "#/components/schemas/Tokens" }
        state: { type: string, enum: [live, suspended, expired, revoked], readOnly: true, description: "Present once the principal has been created." }
    GrantWarnings:
      type: array
      readOnly: true
      items: { type: string }
      description: "Permissions in the grant that can never be used, each with how to fix it. If some principal can erase only after a delay, there is also a warning for a grant that can erase at once, or change people without a budget."
    GrantChange:
      type: object
      additionalProperties: false
      description: "Each member replaces that part of the grant."
      properties:
        add: { type: boolean, description: "Adds the given actions, fields, domains, purposes and issuers instead of replacing them." }
        actions: { type: array, items: { type: string } }
        fields: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_fields: { type: boolean }
        form: { type: string, enum: [plain, masked] }
        domains: { type: array, items: { $ref: "#/components/schemas/Name" } }
        all_domains: { type: boolean }
        purposes: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "A list of purposes, or the single word any." }
        issuers: { type: array, items: { type: string }, description: "A list of issuers, or the single word none." }
        all_issuers: { type: boolean }
        expires: { type: string, description: "As in a grant, or the word never." }
        budgets: { type: array, maxItems: 4, items: { type: string } }
        require_actor: { type: boolean }
        actor_budgets: { type: array, maxItems: 4, items: { type: string }, description: "A list of budgets, or the single word none." }
        erase_budgets: { type: array, maxItems: 4, items: { type: string }, description: "A list of budgets, or the single word none." }
        change_budgets: { type: array, maxItems: 4, items: { type: string }, description: "A list of budgets, or the single word none." }
        erase_delay: { type: string }
    Rotation:
      type: object
      additionalProperties: false
      properties:
        workload: { type: string, description: "PLATFORM/SUB. The JWTs of that workload take the place of a token, so leave out token_hash." }
        token_hash: { $ref: "#/components/schemas/Hash" }
        overlap: { type: string, description: "How long earlier tokens still work: 0 to 720h, by default 24h." }
        wrap: { type: string, description: "Makes token_hash the hash of a single-use code that lasts this long, such as 24h." }
    Platform:
      type: object
      additionalProperties: false
      required: [name, iss]
      properties:
        name: { type: string }
        iss: { type: string, description: "The exact value of that claim." }
        keys: { type: string, writeOnly: true, description: "The text of a JSON Web Key Set. Give this or keys_url." }
        keys_url: { type: string, description: "The https URL of a JSON Web Key Set." }
        ca: { type: string, description: "PEM certificates for keys_url. The default is the CAs of each node's machine, or public ones if it has none." }
        audience: { type: string, description: "What a JWT must have in aud. A request without it keeps the present one, and an answer leaves out the cluster's own." }
        claim: { type: string, description: "The claim that identifies a workload. It cannot change while principals are bound. A request without it keeps the present one, and an answer leaves out sub." }
        key_ids: { type: array, readOnly: true, items: { type: string } }
        principals: { type: array, readOnly: true, items: { type: string } }
        warnings: { type: array, readOnly: true, items: { type: string } }
    PlatformResult:
      type: object
      additionalProperties: false
      required: [audience]
      properties:
        audience: { type: string, description: "What a JWT of this platform must have in aud." }
        fetch_error: { type: string, description: "Why the node could not fetch the keys. The platform is stored all the same." }
    Platforms:
      type: object
      additionalProperties: false
      required: [audience, platforms]
      properties:
        audience: { type: string, description: "What a JWT must have in aud, unless its platform names another." }
        platforms: { type: array, items: { $ref: "#/components/schemas/Platform" } }
        refusals:
          type: array
          description: "Each node's latest reasons for refusing a JWT, newest first."
          items:
            type: object
            additionalProperties: false
            required: [node, reason, count, last]
            properties:
              node: { type: string }
              reason: { type: string }
              count: { type: integer }
              last: { type: string, format: date-time }
        unanswered: { type: array, items: { type: string }, description: "The nodes whose refusals and failed fetches are missing." }
    Tokens:
      type: object
      readOnly: true
      additionalProperties: false
      properties:
        old_ends: { type: string, format: date-time, description: "Present while an earlier token works." }
        code: { type: string, enum: [waiting, expired, exchanged, reused] }
        code_ends: { type: string, format: date-time, description: "Present while the code is waiting." }
    Asked:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        token: { type: string, description: "Present if the principal exists and the node generated its token." }
        hash: { $ref: "#/components/schemas/Hash" }
        expires: { type: string, format: date-time, description: "When the request expires." }
    Approvals:
      type: object
      additionalProperties: false
      required: [approvals]
      properties:
        approvals:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [hash, kind, description, by, at, expires]
            properties:
              hash: { $ref: "#/components/schemas/Hash" }
              kind: { type: string }
              description: { type: string, description: "What the action does. It may have several lines." }
              by: { $ref: "#/components/schemas/Name" }
              at: { type: string, format: date-time }
              expires: { type: string, format: date-time }
              approved_by: { $ref: "#/components/schemas/Name" }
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
              warnings: { $ref: "#/components/schemas/GrantWarnings" }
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
        fixed: { type: string, description: "Why the setting cannot be changed; absent if it can." }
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
    ReadersQuery:
      type: object
      additionalProperties: false
      required: [subject]
      properties:
        subject: { type: string, format: uuid }
        actor: { type: string, description: "Only what was done for this actor." }
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
    Readers:
      type: object
      additionalProperties: false
      required: [reads, logs, complete, gaps]
      properties:
        reads: { type: array, items: { $ref: "#/components/schemas/Reading" } }
        history: { type: array, items: { $ref: "#/components/schemas/HistoryEntry" }, description: "The calls about the person that showed no value, oldest first." }
        history_gaps: { type: array, items: { $ref: "#/components/schemas/AuditGap" }, description: "Why `history` and the actors may be incomplete, in addition to the reasons in `gaps`." }
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
        logs: { type: array, items: { type: string }, description: "The nodes whose logs were searched." }
        complete: { type: boolean }
        gaps: { type: array, items: { $ref: "#/components/schemas/AuditGap" } }
    HistoryEntry:
      type: object
      additionalProperties: false
      required: [time, request, principal, address, action, fields, purpose, outcome]
      properties:
        time: { type: string, format: date-time }
        request: { type: string }
        principal: { type: string }
        actor: { type: string, description: "The actor that the principal named. Cloakroom cannot verify it." }
        address: { type: string }
        action: { type: string }
        fields: { type: array, items: { type: string }, description: "For a batch, the fields of all its people." }
        cleared: { type: array, items: { type: string }, description: "The fields that a write left without a value, whether they had one or not." }
        purpose: { type: string }
        outcome: { type: string, description: "`ok`, the name of a problem, or `intent` if the log shows no success for this person." }
    Reading:
      type: object
      additionalProperties: false
      required: [first, hours, principal, address, action, fields, form, purpose]
      properties:
        first: { type: string, format: date-time }
        hours: { type: array, items: { type: integer }, description: "The hours of that day, in UTC, with such a read." }
        principal: { type: string }
        actor: { type: string, description: "The actor that the principal named. Cloakroom cannot verify it." }
        address: { type: string }
        action: { type: string }
        fields: { type: array, items: { type: string } }
        form: { type: string }
        purpose: { type: string }
    SeenQuery:
      type: object
      additionalProperties: false
      required: [from, to]
      description: "It needs a principal, an actor, or both."
      properties:
        principal: { $ref: "#/components/schemas/Name" }
        actor: { type: string, description: "Lists the people whom this actor has read or changed." }
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
        after: { type: string, description: "`next` of the previous page." }
        changes: { type: boolean, description: "Lists writes and erasures instead of reads. The times are then exact." }
        address: { type: string, description: "Selects the calls from one IP address. The approval of the whole list covers it." }
        search: { type: string, description: "A random text that names this search. Without it, the search ends after about 20 seconds, with a gap. With it, repeat the call at once at the same node while the answer has `progress`." }
    AuditProgress:
      type: object
      additionalProperties: false
      required: [done, total]
      description: "The search goes on, and the rest of the answer is empty. It ends ten seconds after the last call."
      properties:
        done: { type: integer, format: int64, description: "The bytes of the logs that it has read." }
        total: { type: integer, format: int64, description: "An estimate, which may grow." }
    Seen:
      type: object
      additionalProperties: false
      required: [people, logs, complete, gaps]
      properties:
        people: { type: array, items: { $ref: "#/components/schemas/SeenPerson" } }
        next: { type: string, description: "Absent on the last page." }
        progress: { $ref: "#/components/schemas/AuditProgress" }
        changes_exist: { type: boolean, description: "The principal has also changed people in that time, or may have. Only on the first page of a list of its reads." }
        refused_actors: { type: array, maxItems: 1000, items: { type: string }, description: "The actors whom a budget has refused. Only on the first page of a query by principal." }
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
        logs: { type: array, items: { type: string }, description: "The nodes whose logs were searched." }
        complete: { type: boolean }
        gaps: { type: array, items: { $ref: "#/components/schemas/AuditGap" } }
    SeenPerson:
      type: object
      additionalProperties: false
      required: [id, first, last, fields]
      properties:
        id: { type: string, format: uuid }
        first: { type: string, format: date-time }
        last: { type: string, format: date-time, description: "More reads may have followed in that hour." }
        fields: { type: array, items: { type: string } }
        actions: { type: array, items: { type: string }, description: "Present in a query by actor or for changes. In the latter, `?` follows an action whose outcome is unknown." }
        addresses: { type: array, maxItems: 16, items: { type: string }, description: "The IP addresses from which the calls came, and an empty text for calls without one." }
        more_addresses: { type: boolean, description: "`addresses` may lack some." }
    AuditGap:
      type: object
      additionalProperties: false
      required: [detail]
      properties:
        node: { type: string }
        detail: { type: string }
    AuditExport:
      type: object
      additionalProperties: false
      required: [node]
      properties:
        node: { $ref: "#/components/schemas/Name" }
        log: { type: string, description: "One of `kept`, instead of the node's own log." }
        file: { type: string, description: "One of `files`." }
        offset: { type: integer, format: int64, minimum: 0 }
    AuditPiece:
      type: object
      additionalProperties: false
      properties:
        files: { type: array, items: { type: string }, description: "Oldest first." }
        data: { type: string, format: byte, description: "The bytes as they are stored, so they may be compressed." }
        more: { type: boolean, description: "The file has more data after this chunk." }
        kept: { type: array, items: { type: string }, description: "With `files`: the former nodes whose logs the node keeps." }
        only_in_backups: { type: array, items: { type: string }, description: "With `files`: the nodes with entries that only the backups have, as far as a backup job has told this node." }
    Canaries:
      type: object
      additionalProperties: false
      required: [canaries]
      properties:
        canaries: { type: array, items: { $ref: "#/components/schemas/Canary" } }
    Canary:
      type: object
      additionalProperties: false
      required: [name, suspend]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        suspend: { type: boolean }
        spare: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "Principals that are reported but not suspended." }
        state:
          type: string
          enum: [erased, expired, missing, unknown]
          description: "Why the canary raises no alarm; absent if it works. A missing person was wiped after expiring, or was lost. The state is `unknown` if the shard does not answer."
    AddCanary:
      type: object
      additionalProperties: false
      required: [name, subject]
      properties:
        subject: { type: string, format: uuid }
        name: { $ref: "#/components/schemas/Name" }
        suspend: { type: boolean }
        spare: { type: array, items: { $ref: "#/components/schemas/Name" }, description: "Principals that are reported but not suspended." }
    AuditLoss:
      type: object
      additionalProperties: false
      required: [first, last, hash]
      properties:
        first: { type: integer }
        last: { type: integer, description: "0 if it is unknown." }
        hash: { type: string, pattern: '^[0-9a-f]{64}$', description: "Covers the entries around the range." }
    AuditLosses:
      type: object
      additionalProperties: false
      required: [node, losses]
      properties:
        node: { $ref: "#/components/schemas/Name" }
        losses: { type: array, maxItems: 512, items: { $ref: "#/components/schemas/AuditLoss" } }
    AcceptedAuditLoss:
      type: object
      additionalProperties: false
      required: [node, loss, by, at]
      properties:
        node: { $ref: "#/components/schemas/Name" }
        loss: { $ref: "#/components/schemas/AuditLoss" }
        by: { $ref: "#/components/schemas/Name" }
        at: { type: string, format: date-time }
    AuditChain:
      type: object
      additionalProperties: false
      required: [node, first, end]
      properties:
        node: { $ref: "#/components/schemas/Name" }
        lives: { type: array, items: { type: string }, description: "The `life` of each of its heads." }
        began: { type: string, format: date-time, description: "From when the node is known to have written it." }
        seen: { type: string, format: date-time, description: "Until when the node is known to have written it." }
        first: { type: integer, description: "The first entry that `audit.keep` has left." }
        first_hash: { type: string, pattern: '^[0-9a-f]{64}$', description: "The hash of the entry `first`, once `audit.keep` has deleted a file." }
        saved: { type: integer, description: "The last entry that came back from the backups." }
        saved_hash: { type: string, pattern: '^[0-9a-f]{64}$' }
        copied: { type: boolean, description: "A drain has begun, so other nodes may have a part." }
        end: { type: string, enum: [open, drained, lost] }
        until: { type: string, format: date-time, description: "The node served nothing later." }
        from_start: { type: boolean, description: "It has no entry from before `began`." }
        kept_since: { type: string, format: date-time, description: "The time of the entry `first`, once `audit.keep` has deleted a file." }
    AuditHeads:
      type: object
      additionalProperties: false
      required: [heads]
      properties:
        nodes: { type: array, items: { type: string }, description: "The present nodes that have a log." }
        chains: { type: array, items: { $ref: "#/components/schemas/AuditChain" }, description: "One for each hash chain." }
        accepted: { type: array, items: { $ref: "#/components/schemas/AcceptedAuditLoss" } }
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
              hash: { type: string, pattern: '^[0-9a-f]{64}$', description: "The hash over that entry and all earlier ones." }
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
            - /problems/approval-needed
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
        detail: { type: string, description: "What to do next." }
        instance: { type: string, pattern: '^(/requests/)?[0-9a-f]{32}$', description: "The request id as a URI." }
        request: { type: string, pattern: '^[0-9a-f]{32}$', description: "The request id, as in the logs." }
