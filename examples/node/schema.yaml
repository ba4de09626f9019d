fields:
  - {name: display_name, type: text, purposes: [display, newsletter], max_retention: 10y, search: partial}
  - {name: email, type: email, purposes: [display, login, newsletter], max_retention: 10y, unique: true}
