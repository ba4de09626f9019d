fields:
  - { name: username, type: text, purposes: [shop], max_retention: 1y, search: partial, unique: true, compare: canonical }
  - { name: first_name, type: text, purposes: [shop], max_retention: 1y, search: partial }
  - { name: last_name, type: text, purposes: [shop], max_retention: 1y, search: partial }
  - { name: email, type: email, purposes: [shop], max_retention: 1y, search: partial, unique: true, compare: canonical }
  - { name: phone, type: phone, purposes: [shop], max_retention: 1y, search: partial, region: DE }
  - { name: birth_date, type: date, purposes: [shop], max_retention: 1y, search: exact }
  - { name: address, type: json, purposes: [shop], max_retention: 1y }
