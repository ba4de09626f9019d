module cloakroom

go 1.27.0

require (
	filippo.io/age v1.4.0 // the encrypted stream of a snapshot
	filippo.io/edwards25519 v1.2.0 // signing that leaves no private key on the heap
	github.com/KimMachineGun/automemlimit v1.0.2 // how much memory the machine or the control group has
	github.com/anishathalye/porcupine v1.3.1 // tests decide whether there is an order that explains what clients saw
	github.com/awnumar/memguard v0.23.0 // guarded buffers where memfd_secret is missing
	github.com/cloudflare/circl v1.7.0 // k-of-n shares of the recovery secret
	github.com/coreos/go-oidc/v3 v3.22.0 // the gateway verifies the ID tokens of providers
	github.com/dgraph-io/ristretto/v2 v2.4.2 // the bounded cache of verified credentials
	github.com/emersion/go-message v0.18.2 // the relay reads and writes MIME
	github.com/emersion/go-sasl v0.0.0-20241020182733-b788ff22d5a6 // the logins of go-smtp
	github.com/emersion/go-smtp v0.26.1 // the relay's server, and its client for the upstream
	github.com/getkin/kin-openapi v0.154.0 // tests hold the server to its OpenAPI file
	github.com/go-jose/go-jose/v4 v4.1.9 // nodes verify the JWTs of workloads; the gateway signs ID tokens, and encrypts cookies and codes
	github.com/hashicorp/go-hclog v1.6.3 // the logger interface that raft asks for
	github.com/hashicorp/memberlist v0.7.0 // gossip: which nodes others still hear
	github.com/hashicorp/raft v1.8.0 // consensus among the replicas of a shard
	github.com/minio/minio-go/v7 v7.4.1 // backups in S3
	github.com/nyaruka/phonenumbers v1.8.1 // phone numbers in national form, in imports, writes and searches
	github.com/prometheus/client_golang v1.25.0 // metrics in the form everybody scrapes
	github.com/rogpeppe/go-internal v1.16.0 // tests as scripts and archives anyone can read
	github.com/santhosh-tekuri/jsonschema/v6 v6.0.3 // tests check the manifests against their published schemas
	github.com/spf13/cobra v1.10.2 // commands, flags, help and shell completion
	github.com/spf13/pflag v1.1.0 // the flags of cobra, whose values and errors the command adjusts
	github.com/vbauerster/mpb/v8 v8.17.1 // the progress bar of an import
	go.uber.org/goleak v1.3.0 // tests fail when a goroutine is left behind
	go.yaml.in/yaml/v3 v3.0.6 // node.yaml, gateway.yaml and schema files, with their lines and comments
	golang.org/x/crypto v0.62.0 // XChaCha20-Poly1305, for the log of the directory; Argon2id and scrypt, for slow fields
	golang.org/x/crypto/x509roots/fallback v0.0.0-20261222204925-9fdfd382df7f // public CAs, with which a node fetches the keys of a platform if its machine has none
	golang.org/x/mod v0.44.0 // tests hold the tree to the rules by which the go command fetches modules
	golang.org/x/net v0.65.0 // public suffixes, by which browsers send the gateway's cookie; HTML and Unicode domains in mail
	golang.org/x/oauth2 v0.38.0 // the gateway exchanges codes with providers
	golang.org/x/sys v0.51.0 // memfd_secret, mlock, madvise and prctl
	golang.org/x/term v0.49.0 // whether a stream is a terminal
	golang.org/x/text v0.45.0 // files in encodings other than UTF-8, and Unicode's decompositions for search
	golang.org/x/time v0.16.0 // the rates of a sender of mail, and of a browser grant
	pgregory.net/rapid v1.3.0 // property tests that shrink what fails
)

require (
	filippo.io/hpke v0.4.0 // indirect
	filippo.io/nistec v0.0.4 // indirect
	github.com/VividCortex/ewma v1.2.0 // indirect
	github.com/acarl005/stripansi v0.0.0-20180116102854-5a71ef0e047d // indirect
	github.com/awnumar/memcall v0.5.0 // indirect
	github.com/beorn7/perks v1.0.1 // indirect
	github.com/bwesterb/go-ristretto v1.2.4 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/clipperhouse/uax29/v2 v2.7.1 // indirect
	github.com/dustin/go-humanize v1.1.0 // indirect
	github.com/fatih/color v1.19.0 // indirect
	github.com/go-openapi/jsonpointer v1.0.6 // indirect
	github.com/google/btree v1.1.3 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/gorilla/mux v1.8.1 // indirect
	github.com/hashicorp/errwrap v1.1.0 // indirect
	github.com/hashicorp/go-immutable-radix v1.3.1 // indirect
	github.com/hashicorp/go-metrics v0.7.0 // indirect
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	github.com/hashicorp/go-multierror v1.1.1 // indirect
	github.com/hashicorp/go-sockaddr v1.0.7 // indirect
	github.com/hashicorp/golang-lru v1.0.2 // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/klauspost/cpuid/v2 v2.4.2 // indirect
	github.com/klauspost/crc32 v1.3.0 // indirect
	github.com/mattn/go-colorable v0.1.17 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	github.com/mattn/go-runewidth v0.0.35 // indirect
	github.com/miekg/dns v1.1.76 // indirect
	github.com/minio/crc64nvme v1.1.1 // indirect
	github.com/minio/md5-simd v1.1.2 // indirect
	github.com/munnerz/goautoneg v0.0.0-20191010083416-a7dc8b61c822 // indirect
	github.com/pandatix/go-abnf v0.6.0 // indirect
	github.com/pbnjay/memory v0.0.0-20210728143218-7b4eea64cf58 // indirect
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/prometheus/client_model v0.6.3 // indirect
	github.com/prometheus/common v0.75.0 // indirect
	github.com/prometheus/procfs v0.23.0 // indirect
	github.com/rs/xid v1.6.0 // indirect
	github.com/sean-/seed v0.0.0-20170313163322-e2103e2c3529 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
	github.com/vbauerster/cupwriter v0.0.6 // indirect
	github.com/zeebo/xxh3 v1.2.1 // indirect
	go.yaml.in/yaml/v4 v4.0.0 // indirect
	golang.org/x/tools v0.54.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
	gopkg.in/ini.v1 v1.68.0 // indirect
)
