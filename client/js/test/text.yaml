fields:
  - { name: display_name, type: text, purposes: [display, support], max_retention: 1y }
  - { name: email, type: email, purposes: [support], max_retention: 1y }
  - { name: address, type: json, purposes: [support], max_retention: 1y }
  - { name: diagnosis, type: sealed, purposes: [support], max_retention: 1y }
