# For `make lint` and `make check`. internal/tools/lint has the rules that golangci-lint lacks.
version: "2"

run:
  allow-parallel-runners: true # for several checkouts

formatters:
  enable: [gofmt]

linters:
  default: none
  enable:
    - govet # all that `go vet` finds
    - staticcheck # bugs, and code that can be simpler
    - unused # dead code
    - gochecknoinits # New builds the state, so that a test can build its own
    - funlen # a function fits on two screens
    - revive # a file has one job, and a package says what it is for
    - depguard # imports, below
    - forbidigo # calls, below
    - nolintlint # an exception names its linter, gives a reason, and is needed

  settings:
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST102*] # as when it runs alone
    funlen: { lines: 88, statements: -1, ignore-comments: false } # 90 with the first and the last line
    revive:
      rules:
        - { name: file-length-limit, arguments: [{ max: 700 }] }
        - { name: package-comments }
    nolintlint: { require-specific: true, require-explanation: true }

    # The packages under cluster get clock, network, files, randomness and logger through their Config,
    # so that tests can simulate them. Timers and tickers are allowed, because testing/synctest simulates those.
    depguard:
      rules:
        cluster:
          files: ["${base-path}/cluster/**", "!$test"]
          deny:
            - { pkg: crypto/rand, desc: &config it comes in through Config }
            - { pkg: math/rand, desc: *config }
            - { pkg: hash/maphash, desc: it seeds itself }
            - { pkg: io/ioutil, desc: *config }
            - { pkg: log$, desc: *config }
            - { pkg: net/http, desc: *config }
            - { pkg: os/, desc: *config }
        unsafe:
          files: ["!$test", "!**/securemem/*.go", "!**/securemem/keyring/*.go", "!**/internal/prefetch/*.go"]
          deny:
            - { pkg: unsafe, desc: "it is only for guarded memory and prefetching" }
    forbidigo:
      analyze-types: true
      forbid:
        - { pattern: '^time\.Sleep$', msg: "wait for a condition, or use a fake clock" }
        - { pattern: '^time\.(Now|Since|Until|After|AfterFunc|Tick|LoadLocation|Local)$', msg: *config }
        - { pattern: '^(net|tls)\.(Dial\w*|Listen|Listen[A-Z]\w*|LoadX509KeyPair)$', msg: *config }
        - { pattern: '^net\.(File\w+|Interface\w+|\w*Resolve\w+|Lookup\w+)$', msg: *config }
        - { pattern: '^(os|syscall)\.\w+$', msg: *config }
        - { pattern: '^filepath\.(Abs|EvalSymlinks|Glob|Walk|WalkDir)$', msg: *config }
        - { pattern: '^slog\.(Default|Set\w+|Log|LogAttrs|With|(Debug|Info|Warn|Error)\w*)$', msg: *config }

  exclusions:
    rules:
      - { linters: [forbidigo], path-except: '^cluster/|_test\.go$' }
      - { linters: [forbidigo], path: '_test\.go$', text: through Config }
      # The names of errors touch nothing.
      - { linters: [forbidigo], text: '`(os|syscall)\.(Err\w+|\w+Error|E[A-Z]+)`' }
      # These files implement the defaults of Config.
      - { linters: [forbidigo], path: '^cluster/peer/carrier\.go$', text: '`net\.(Dialer|ListenConfig|DefaultResolver)`' }
      - { linters: [forbidigo], path: '^cluster/disk/os(_linux)?\.go$', text: '`(os|syscall)\.' }
      # Custodians have age keys that are not post-quantum. Shares use only the scalars of Ristretto255, which no quantum computer attacks.
      - { linters: [staticcheck], text: 'SA1019: .*(filippo\.io/age|group\.Ristretto255).*post-quantum' }

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
