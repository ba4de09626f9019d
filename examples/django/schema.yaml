fields:
  - {name: display_name, type: text, purposes: [shop, newsletter], max_retention: 10y, search: partial}
  - {name: email, type: email, purposes: [shop, newsletter], max_retention: 10y, unique: true}
