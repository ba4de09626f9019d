# Cloakroom. `make` with no target lists what there is.
#
# Needs Go and make; no root, no network beyond the module proxy Go is set to.

GO       ?= go
FUZZTIME ?= 5m
PEOPLE   ?= 1000
SEEDS    ?= 1000
FROM     ?= 1
TIME     ?= 30m
MANY     ?= 500
RUNS     ?= 20
FIRST    ?= 8200
ARGS     ?=
DIST     ?= dist
ARCHES   ?= amd64 arm64
DESKTOPS ?= darwin/amd64 darwin/arm64 windows/amd64

# The Go command needs a home for its caches. Where there is none, one is made here.
ifeq ($(strip $(HOME)),)
export HOME := $(CURDIR)/.cache
endif

# A hook of git sets these. Tests that make a repository would then commit to yours.
unexport GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_COMMON_DIR

# Go wipes what a working thread leaves in registers, stack and heap only when
# built so. A plain `go build` works too, and its nodes warn of that.
export GOEXPERIMENT := runtimesecret

# Tests are built as the program is, so that each package is compiled once for
# both, and tests that run the program run it as it is released.
# A release has no debug information, and compiling it takes a sixth of the time.
# For a debugger, build with a plain `go build`. Your own GOFLAGS come last, so they win.
export CGO_ENABLED := 0
export GOFLAGS     := $(strip -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w $(GOFLAGS))

# Compilers, checkers and tests collect garbage less often: a sixth of the time for
# some memory. What `make run` and `make cluster` start keeps Go's own setting.
build install dist released-deb packages test test-all test-long test-simulated race race-compile generated clients released check steady lint vuln bin/gotestsum: export GOGC := $(or $(GOGC),400)

# These packages differ in a build that erases nothing. The tag reuses what
# is compiled already; a plain build would compile the standard library anew.
ERASING = ./securemem/... ./node/record/...

# .ci/step installs the same version.
HAVE_GOLANGCI = $(shell command -v golangci-lint)
GET_GOLANGCI  = golangci-lint is not on PATH. Get it with: go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0

# Build tags go through GOFLAGS, because --build-tags would make golangci-lint analyze every dependency again.
tagged = GOFLAGS='$(GOFLAGS) -tags=$(1)'

# GOTEST is `go test`, and ends with the tests that skipped. A target that calls it depends on bin/gotestsum.
GOTEST = GO='$(GO)' '$(CURDIR)/.ci/gotest'

.DEFAULT_GOAL := help
.PHONY: help build install dist packages released-deb run cluster test test-all test-long test-simulated clients root check steady race chaos histories fuzz lint vuln bench clean

help: ## list these targets
	@echo 'usage: make [target]'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-11s %s\n", $$1, $$2 }' Makefile

# The commit goes into the binary where git will tell it.
STAMP = $(shell git rev-parse HEAD >/dev/null 2>&1 && echo true || echo false)

build: ## build bin/cloakroom
	$(GO) build -buildvcs=$(STAMP) -o bin/cloakroom ./cmd/cloakroom

install: ## build the same program, and cloakroom-node, into GOBIN, by default ~/go/bin
	$(GO) install -buildvcs=$(STAMP) ./cmd/cloakroom ./cmd/cloakroom-node

# deploy/pack is a module of its own, and runs in its own folder.
PACK         = $(GO) -C deploy/pack run . -go '$(GO)'
DIST_PATH    = $(if $(filter /%,$(firstword $(DIST))),,$(CURDIR)/)$(or $(DIST),dist)
KEY_PATH     = $(if $(SIGNING_KEY),$(if $(filter /%,$(firstword $(SIGNING_KEY))),,$(CURDIR)/)$(SIGNING_KEY))
RELEASED_DEB = bin/cloakroom_last-release.deb

dist: ## build packages, archives, the image, the clients and SBOMs into DIST=dist; ARCHES=amd64 DESKTOPS= builds fewer, VERSION=1.2.3 names them, SIGNING_KEY=FILE signs them
	$(PACK) -out '$(DIST_PATH)' -arches '$(ARCHES)' -desktops '$(DESKTOPS)' -key '$(KEY_PATH)'

# The last release as a package, for tests of upgrades. There is none without its source.
released-deb:
	@mkdir -p bin && rm -f $(RELEASED_DEB)
	$(PACK) -last-release '$(CURDIR)/$(RELEASED_DEB)'

PACKAGED = DIST='$(DIST_PATH)' RELEASED_DEB="$$(ls '$(CURDIR)/$(RELEASED_DEB)' 2>/dev/null)" $(GOTEST) -count=1 -vet=off

packages: dist released-deb bin/gotestsum ## test what dist builds and the rest of deploy (needs root, and the programs that .ci/install lists)
	shellcheck deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm deploy/pack/testdata/*.sh deploy/kubernetes/*.sh internal/test/hosts/testdata/kube.sh
	shellcheck $$(grep -rl "^#!/usr/bin/env bash" .ci) examples/*/start examples/*/with-node docs/site/build
	cd deploy/pack && $(PACKAGED) ./...
	$(PACKAGED) ./deploy/...
	$(PACKAGED) -timeout 15m -run '^TestPackaged' ./internal/test/hosts

.PHONY: kubernetes
kubernetes: dist bin/gotestsum ## follow the manual on real kubelets; ARGS="-skip Whole" is the short form (needs root, cgroup v1, and the programs that .ci/step lists)
	KUBE_BIN="$${KUBE_BIN:-$$(dirname "$$(command -v kubelet)")}" $(PACKAGED) -timeout 60m -run '^TestKubernetes' $(ARGS) ./internal/test/hosts

# A cluster on other API ports may run beside the usual one, so it takes free ports for browsers.
BROWSER_PORT = $(if $(findstring --listen,$(ARGS)),0,8700)

run: build ## start a throw-away cluster of three nodes with PEOPLE=1000 sample people, the demo and the console; ARGS="--listen …" goes along
	./bin/cloakroom dev --nodes 3 --people $(PEOPLE) --browser-listen 127.0.0.1:$(BROWSER_PORT) --ui $(ARGS)

cluster: build ## start three nodes as processes in a temporary folder, ports from FIRST=8200 on, and say what to try
	@./docs/cluster.sh bin/cloakroom $(FIRST)

# Many packages wait for a while, so half as many again run at a time as there are processors.
# Vet is part of lint. Only CI records these results, because the quick tests need nothing but Go.
AT_ONCE = $(shell expr $$(getconf _NPROCESSORS_ONLN) \* 3 / 2)
TEST    = $(if $(TEST_RESULTS),'$(CURDIR)/.ci/gotest',$(GO) test) -p $(AT_ONCE) -vet=off -timeout 15m

# The slowest packages begin first, so that the end does not wait for one of them alone.
SLOWEST = ./node ./cmd/cloakroom ./gateway ./cluster ./node/internal/api ./internal/test/hosts

QUICK = $$($(GO) list -e -find ./... | grep -vx cloakroom/securemem)

# bench is a module of its own. Its go.work joins it with this one, so that both share compiled packages.
# The quick tests leave out its top package, because the clients of Valkey and PostgreSQL take long to compile.
WITH_BENCH  = GOWORK='$(CURDIR)/bench/go.work'
QUICK_BENCH = ./internal/load ./internal/server

# Most features are tested from another package, so every test counts for every package.
cover = $(if $(COVER),$(shell mkdir -p bin)-coverpkg=./... -coverprofile bin/cover-$(1).out)

# RACED names the packages for the race detector. Tests that only search source code or memory dumps would take
# minutes under it, and securemem runs alone.
RACE       = CGO_ENABLED=1 $(TEST) -race -timeout 40m $(if $(ALL),,-short) $(ARGS)
RACED     ?= $(SLOWEST) ./...
NOT_RACED  = ^cloakroom/(securemem$$|internal/tools/|internal/test/dumptest)
RACED_LIST = $$($(GO) list -e -find $(filter $(RACED),$(SLOWEST)) $(RACED) | grep -vE '$(NOT_RACED)')

# Some kernels give all processes of a user one allowance of secret pages, so securemem runs alone.
test: ## run the quick tests; COVER=1 reports their coverage, and writes bin/cover.out for `go tool cover`
	$(TEST) -short $(call cover,1) ./securemem
	$(TEST) -short $(call cover,2) $(SLOWEST) $(QUICK)
	cd bench && $(TEST) -short $(QUICK_BENCH)
	$(if $(COVER),.ci/coverage bin/cover.out bin/cover-1.out bin/cover-2.out && rm bin/cover-?.out)

test-all: ## run the long tests too, and some tests once more in a build that erases nothing
	$(TEST) ./securemem
	$(TEST) $(SLOWEST) ./...
	cd bench && $(TEST) ./...
	$(TEST) -tags noerasure $(ERASING)

# For CI: fills the build cache for `make race`, without linking or running a test.
.PHONY: race-compile
race-compile:
	CGO_ENABLED=1 $(GO) list -race -export -test -deps ./securemem ./cmd/cloakroom $(RACED_LIST) >/dev/null

# For CI: test-long and test-simulated run the part of test-all that `make test` and `make dumps` have left.
# With ALL=1 and an empty cache, the tests of hosts compile the program four more times: two releases, and two other builds.
test-long:
	$(TEST) ./securemem
	.ci/long others $(TEST) -timeout 50m ./node ./internal/test/hosts ./cmd/cloakroom
	cd bench && $(TEST) ./...
	$(TEST) -tags noerasure $(ERASING)

# CI gives these tests only the processor time that other steps leave, so they can take as long as the whole run.
test-simulated:
	.ci/long simulated $(TEST) -timeout 180m

clients: bin/gotestsum ## lint, install and test client/js, client/python and the examples (needs Node.js, Python, Chromium, Firefox and micromamba)
	GO='$(GO)' .ci/clients/run $(ARGS)

.PHONY: released
released: bin/gotestsum ## run the last release's own tests of commands, clients and answers against this code (needs Node.js, jq and micromamba)
	.ci/released/run $(ARGS)

.PHONY: elements
elements: ## generate the scripts that the node and the gateway serve from client/js/browser (needs Node.js)
	script=$$(.ci/clients/elements) && printf '%s\n' "$$script" > internal/elements/cloakroom.js
	script=$$(.ci/clients/elements gateway) && printf '%s\n' "$$script" > internal/elements/gateway.js

root: dumps ## run the tests that only root can run: dumps of a node, network namespaces, full disks
	ROOT_ONLY=1 $(GOTEST) -count=1 -vet=off -timeout 25m -parallel 4 ./internal/test/hosts
	$(GOTEST) -count=1 -vet=off -run 'TestSudo|TestRootGivesFilesAway|TestRegionsComeAndGo|TestCIRunsSteps' ./cmd/cloakroom ./node/folder ./securemem ./internal/tools/lint

.PHONY: dumps
dumps: export NO_SKIPS := 1
dumps: bin/gotestsum ## search dumps of processes for values, tokens and keys; fails without root, gdb, aeskeyfind, redis-server and jq
	$(GOTEST) -count=1 -vet=off -timeout 15m ./internal/test/dumptest
	$(GOTEST) -count=1 -vet=off -tags dumptest -run RawKeys ./securemem/keyring
	$(GOTEST) -p 1 -count=1 -vet=off -run 'InADump|AESKeyFind|EveryPage' ./securemem/... ./node/record ./snapshot

.PHONY: advice
advice: bin/gotestsum ## follow the advice of health and of a node's exit messages with real nodes; two of the tests need root
	ADVICE=1 $(GOTEST) -count=1 -vet=off -timeout 15m -parallel 4 -run '^TestAdvice' ./internal/test/hosts

.PHONY: integration
integration: bin/gotestsum ## test upgrades, backups and keys with real nodes, and with SeaweedFS, SoftHSM and swtpm (needs the programs that .ci/install and .ci/step list)
	INTEGRATION=1 $(GOTEST) -count=1 -vet=off -timeout 15m -run '^TestIntegration' $(ARGS) ./internal/test/hosts
	cd bench && INTEGRATION=1 $(GOTEST) -count=1 -vet=off -timeout 15m -run '^TestIntegration' $(ARGS) .

.PHONY: docs
docs: ## build the manual as a site with search in bin/site, and check its links (needs micromamba and npm)
	docs/site/build bin/site

.PHONY: generated
generated: build ## generate Go and TypeScript clients from docs/openapi.yaml and call a node with them (needs Node.js)
	GO='$(GO)' .ci/generated bin/cloakroom

# BASE is a commit; without one it is the last that this branch shares with main.
check: LINT = $(if $(HAVE_GOLANGCI),golangci-lint run,$(GO) vet)
check: ## lint and test what differs from BASE, and test what imports that, without the long tests
	$(if $(HAVE_GOLANGCI),,@echo 'check: only vet runs, because $(GET_GOLANGCI)')
	@set -e; lists=$$($(WITH_BENCH) $(GO) run ./internal/tools/changed $(BASE)); \
	changed=$$(echo "$$lists" | sed -n 1p) reached=$$(echo "$$lists" | sed -n 2p); \
	if [ -z "$$reached" ]; then echo 'check: nothing differs that a test looks at'; \
	else set -x; $(WITH_BENCH) $(LINT) $$changed; $(GO) -C bench test -p $(AT_ONCE) -vet=off -short $$(printf '../%s ' $$reached); fi
	$(call tagged,dumptest) $(LINT) $(HOOKED)
	$(call tagged,noerasure) $(LINT) ./securemem
	$(GO) test -vet=off ./internal/tools/lint

steady: ## run the quick tests RUNS=20 times in random order, half of them beside a load; ALL=1 adds the long tests, SEED=… repeats an order, LOAD=1 loads every run
	@TEST='$(TEST) $(if $(ALL),,-short)' LOAD='$(LOAD)' .ci/steady $(RUNS) $(SEED)

# These tests run `dev --nodes 3`. Under the race detector, its TLS handshakes take so much processor time that they
# miss their deadlines on a busy machine, so the tests run alone. A race in `dev` must end that process, or no test would see it.
DEV_CLUSTERS = ^Test(ClusterScripts|LockingScripts|NoAcknowledgedDeposit|GoClientReadsItsOwnWritesAtAnotherNode|ThePrintedKillCommand)

# Without atexit_sleep_ms=0, every process waits a second before it exits.
race: export GORACE := atexit_sleep_ms=0
race: ## run the quick tests and those of `dev --nodes 3` under the race detector; RACED=./node names packages, ALL=1 adds the long tests (needs a C compiler)
	$(RACE) -skip '^TestASignalAfter' ./securemem
	$(RACE) -skip '$(DEV_CLUSTERS)' $(RACED_LIST)
	GORACE='$(GORACE) halt_on_error=1' CGO_ENABLED=1 $(TEST) -race -parallel 1 -run '$(DEV_CLUSTERS)' ./cmd/cloakroom
	cd bench && $(RACE) $(QUICK_BENCH)

chaos: ## simulate the cluster under SEEDS=1000 schedules of faults, FROM=1 on, then trouble real processes (needs root); TIME=30m at most, each
	SIM_SEEDS=$(SEEDS) SIM_FROM=$(FROM) SIM_BUDGET=$(TIME) $(GO) test -run '^TestSimulation(WithDisks|WithReadReplicas|OfSlowness|OfUniqueValues)?$$' -count 1 -timeout 0 ./cluster
	CHAOS_TIME=$(TIME) $(GO) test -run '^TestChaos$$' -count 1 -timeout 0 -v ./internal/test/hosts

histories: ## check MANY=500 histories of clients of real nodes that die and come back, without and with read replicas, and some of slow nodes
	HISTORIES=$(MANY) $(GO) test -run '^TestHistories' -count 1 -timeout 0 -v ./node

fuzz: ## fuzz each target for FUZZTIME=5m
	@set -e; \
	grep -rhHoE '^func Fuzz[A-Za-z0-9_]+' --include='*_test.go' --exclude-dir=.cache --exclude-dir=testdata . | sort | \
	while IFS=: read -r file target; do \
		echo "== $${file%/*} $${target#func }"; \
		$(GO) -C "$${file%/*}" test -run '^$$' -fuzz "^$${target#func }\$$" -fuzztime $(FUZZTIME) < /dev/null || exit 1; \
	done

# The packages with files that only the build of the dump test has.
HOOKED = $(shell grep -rl --include='*.go' --exclude-dir=.cache '^//go:build dumptest' . | xargs -n1 dirname | sort -u)

lint: ## golangci-lint in each build mode, a build for arm64, and the project's own rules (needs golangci-lint)
	$(if $(HAVE_GOLANGCI),,$(error $(GET_GOLANGCI)))
	golangci-lint fmt --diff
	golangci-lint run
	$(call tagged,dumptest) golangci-lint run $(HOOKED)
	$(call tagged,noerasure) golangci-lint run $(ERASING)
	GOEXPERIMENT= golangci-lint run ./securemem
	cd deploy/pack && golangci-lint run
	cd bench && golangci-lint run
	cd examples/go && golangci-lint run
	$(if $(filter arm64,$(ARCHES)),GOARCH=arm64 $(GO) build -o /dev/null ./cmd/cloakroom)
	$(GO) test -vet=off ./internal/tools/lint
	@$(MAKE) --no-print-directory vuln

# Tools have a module file of their own. `go tool` ignores -trimpath, so it would compile the standard library again.
bin/gotestsum: tools.mod
	$(GO) build -modfile=tools.mod -o bin/ gotest.tools/gotestsum

# The full scan type-checks every dependency before it asks the database. So a quick scan first checks that it can be reached.
vuln: ## look for known vulnerabilities; skipped where the database cannot be reached
	$(GO) build -modfile=tools.mod -o bin/ golang.org/x/vuln/cmd/govulncheck
	@case "$$(bin/govulncheck -scan=module 2>&1)" in \
	*'fetching vulnerabilities'*) echo 'vuln: skipped, the vulnerability database cannot be reached'; \
		[ -z "$$TEST_RESULTS" ] || echo '{"Action":"skip","Test":"govulncheck"}' >"$$TEST_RESULTS/vuln" ;; \
	*) bin/govulncheck ./... && bin/govulncheck -C bench ./... ;; \
	esac

bench: build ## measure beside Valkey, tables in bench/out; ARGS="-quick" or "-only reads,memory"
	$(WITH_BENCH) $(GO) run ./bench/cmd $(ARGS)

clean: ## remove what was built
	rm -rf bin dist
