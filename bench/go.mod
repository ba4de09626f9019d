module cloakroom/bench

go 1.27.0

replace cloakroom => ../

require (
	cloakroom v0.0.0 // the client that is measured, and the helpers that start nodes
	github.com/HdrHistogram/hdrhistogram-go v1.4.0 // latency percentiles of the benchmark
	github.com/jackc/pgx/v5 v5.14.1 // the benchmark compares columns and search with PostgreSQL
	github.com/prometheus/procfs v0.23.0 // processor time and memory of the benchmark's servers
	github.com/valkey-io/valkey-go v1.0.81 // the benchmark compares the Go client with it
	golang.org/x/sys v0.51.0 // epoll for the load generator, and seccomp for slow disks
	golang.org/x/text v0.45.0 // numbers in the tables, and folded names for PostgreSQL
)

require (
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	golang.org/x/crypto v0.62.0 // indirect
)
