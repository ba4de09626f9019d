fields:
  - { name: display_name, type: text, purposes: [display], max_retention: 1y, search: partial }
  - { name: diagnosis, type: sealed, purposes: [display], max_retention: 1y, max_bytes: 2048 }
  - { name: notes, type: sealed, purposes: [display], max_retention: 1y }
  - {
      name: passport,
      type: text,
      purposes: [display],
      max_retention: 1y,
      protection: slow,
      kdf: { memory_mib: 8, passes: 1 },
    }
