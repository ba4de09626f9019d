# The script `build` in this folder runs MkDocs.
site_name: Cloakroom
docs_dir: !ENV PAGES
theme:
  name: material
  font: false # it would come from the internet
  features: [navigation.tabs, navigation.footer, content.code.copy, search.highlight]
plugins: [search, offline]
hooks: [hooks.py]
extra: { polyfills: [iframe-worker.js] } # lets the search work without a web server
extra_javascript: [mermaid.js]
validation: { omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn }
markdown_extensions:
  - toc: { permalink: true }
  - pymdownx.superfences:
      custom_fences: [{ name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format "" }]
not_in_nav: |
  DESIGN.md
  /client/**
  /cluster/**
  /internal/**
nav:
  - Start: [README.md, Where to begin: docs/README.md, docs/start/concepts.md, docs/start/one-node.md, docs/start/memory-only.md,
      docs/start/django.md, docs/start/gitea.md,
      docs/start/nextjs.md, docs/start/move-in.md, docs/start/limits.md]
  - Use:
      - Clients: [docs/use/node.md, docs/use/python.md, docs/use/go.md, docs/use/elixir.md, docs/use/php-ruby-java.md,
          docs/use/django.md, docs/use/integrate.md, docs/use/clients.md]
      - Examples: [examples/node/README.md, examples/python/README.md, examples/go/README.md, examples/django/README.md]
      - Fields and people: [docs/use/schema.md, docs/use/protection.md, docs/use/sealed.md, docs/use/search.md, docs/use/import-export.md,
          docs/use/staging.md]
      - Behind the gateway: [docs/use/sign-in.md, docs/use/mail.md, docs/use/accounts.md, docs/use/markers.md, docs/use/tried.md]
      - Web pages and text: [docs/use/frameworks.md, docs/use/mentions.md, docs/use/browser.md, docs/use/elements.md, docs/use/text.md]
      - docs/use/http-api.md
      - docs/use/command-line.md
  - Govern:
      - Access: [docs/govern/access.md, docs/govern/workloads.md, docs/govern/budgets.md, docs/govern/breach.md]
      - Personal data: [docs/govern/retention.md, docs/govern/rights.md, docs/govern/scheduled-erasure.md]
      - Audit: [docs/govern/audit.md, docs/govern/audit-verify.md, docs/govern/audit-disk.md]
  - Operate:
      - Set up: [docs/operate/three-machines.md, docs/operate/production.md, docs/operate/containers.md, docs/operate/kubernetes.md,
          docs/operate/gateway.md, docs/operate/haproxy.md, docs/operate/tls.md]
      - Run: [docs/operate/routine.md, docs/operate/console.md, docs/operate/keys.md, docs/operate/monitoring.md, docs/operate/alerts.md,
          docs/operate/upgrade.md, docs/operate/replace.md]
      - Back up: [docs/operate/backups.md, docs/operate/backups-s3.md, docs/operate/backups-audit-logs.md, docs/operate/backups-delete.md]
      - Recover: [docs/operate/recovery.md, docs/operate/recovery-old-logs.md, docs/operate/undo.md]
  - Reference: [docs/reference/commands.md, docs/reference/configuration.md, docs/reference/health.md, docs/reference/metrics.md,
      docs/reference/limits.md, docs/reference/sizing.md, docs/reference/client-rules.md, docs/reference/audit-log.md,
      docs/reference/backup-rules.md, docs/reference/recovery-rules.md, docs/reference/older-data.md,
      HTTP reference: docs/openapi.html, docs/reference/operator-api.md, HTTP reference for operators: docs/operator.html,
      docs/reference/storage-format.md, docs/reference/sealed-format.md, docs/reference/go-versions.md, bench/README.md, deploy/README.md]
  - SECURITY.md
  - Project: [CHANGELOG.md, ARCHITECTURE.md, CONTRIBUTING.md]
