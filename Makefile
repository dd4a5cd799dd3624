# The two commands of the README are "make demo" and "make test".
export CGO_ENABLED ?= 0
GO       ?= go
# invariant: costly checks. synctests: kgo's mutexes are channels, so that its groups run in fake time.
TAGS     := invariant,synctests
BIN      := bin/chronik-server
# VERSION=... overrides the release number in cmd/chronik-server/main.go.
LDFLAGS  := -s -w $(if $(VERSION),-X main.version=$(VERSION))
TOOL     := $(GO) tool -modfile=tools/go.mod
SYSTEMS  := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
# One for each kind of system that is not the usual one.
OTHERS   := linux/arm64 darwin/arm64 windows/amd64

.PHONY: help build demo test sim race clients suites java mutants fuzz bench growth bench-cluster versus microbench accept attack endure power chaos failover upgrade grow lint generate build-all clean

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  make %-13s %s\n", $$1, $$2}'

build: ## the binary, in bin/
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/chronik-server

demo: build ## a three-node cluster with real clients, its Raft leader killed, PASS or FAIL
	$(BIN) demo

test: ## every test of the product, and of the tools that measure it
	$(GO) test -timeout 30m -tags $(TAGS) ./...
	cd test/bench && $(GO) test ./...

# In the folder of the package, so that its summary is shown while it passes too.
sim: ## whole clusters in fake time under faults, by seeds: TEST_SEEDS=N or A-B (200), TEST_SEED=N TEST_TIMES=M for one; TEST_SECONDS of faults (30)
	cd test/sim && TEST_SEEDS=$${TEST_SEEDS:-200} $(GO) test -count=1 -timeout 0 -tags $(TAGS) -run 'TestSchedules$$'

# With one processor for each test binary: on two, the timers of a synctest bubble can crash the race detector (https://go.dev/issue/78156).
# Each would also sleep for a second at its end. lint runs vet.
race: ## the tests under the race detector, short (needs a C compiler)
	GORACE="atexit_sleep_ms=0 $$GORACE" CGO_ENABLED=1 $(GO) test -vet=off -race -short -cpu 1 -timeout 30m -tags $(TAGS) ./...

clients: ## seven Kafka clients, and Kafka's own tools, against a cluster of the binary
	cd test/clients && CGO_ENABLED=1 $(GO) test -count=1 -timeout 40m ./...

suites: java ## the tests of franz-go, kafka-go and sarama (network namespaces: root; a JDK and Maven)
	cd test/suites && $(GO) test -count=1 -timeout 40m -v ./...

java: ## fetches what test/clients/java/pom.xml names (needs a JDK and Maven)
	cd test/clients && TEST_CLIENTS_REQUIRED=1 CGO_ENABLED=0 $(GO) test -count=1 -run TestClassPaths .

mutants: ## deliberate bugs, each of which the tests must notice
	CHRONIK_MUTANTS=$${CHRONIK_MUTANTS:-1} $(GO) test -count=1 -timeout 45m -run 'TestMutantsAreCaught' -v ./test/mutants

FUZZTIME ?= 10s
FUZZDIRS ?= internal
# The packages that show the fuzzer what it has reached. With all that a test is made of, as go test -fuzz has it, up to nine tenths of the time
# go into looking.
FUZZED   := github.com/chronik-stream/chronik github.com/klauspost/compress github.com/pierrec/lz4 go.yaml.in/yaml
# Before Go 1.27 the end of that time is now and then told as a failure, without an input that has failed (https://go.dev/issue/75804).
fuzz: ## every fuzz target in FUZZDIRS for FUZZTIME
	@mkdir -p bin; cache=$$($(GO) env GOCACHE)/fuzz; grep -rlE '^func Fuzz' --include='*_test.go' $(FUZZDIRS) | xargs -n1 dirname | sort -u | while read -r dir; do \
	  $(GO) test -c -tags $(TAGS) $(FUZZED:%='-gcflags=%/...=-d=libfuzzer') -o bin/fuzz.test ./$$dir || exit 1; \
	  for f in $$(grep -hoE '^func Fuzz[A-Za-z0-9_]*' $$dir/*_test.go | awk '{print $$2}'); do \
	    echo "$$dir $$f"; (cd $$dir && $(CURDIR)/bin/fuzz.test -test.run '^$$' -test.fuzz "^$$f\$$" -test.fuzztime $(FUZZTIME) -test.fuzzminimizetime 10x \
	      -test.fuzzcachedir "$$cache/$$dir") 2>&1 | tee bin/fuzz.log; \
	    ! grep -q 'Failing input' bin/fuzz.log && grep -qxE 'PASS|    context deadline exceeded' bin/fuzz.log || exit 1; done; done

bench: build ## this broker, the floor broker and kfake under the same load; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./speed -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

growth: build ## 5,000 partitions, large fetch sessions, ten million commits: what they cost; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./growth -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

bench-cluster: build ## three nodes with three replicas beside a single node: what replication costs; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./cluster -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

versus: build java ## this broker and Apache Kafka under the same load, one node and three, in twenty minutes; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./versus -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

microbench: ## the benchmarks beside the code
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...

accept: build ## starts, failover and idle nodes, also with TLS between these; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./accept -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

attack: build ## hostile clients of every kind beside a well-behaved one: its latency, the node's memory; the table of docs/BENCHMARKS.md
	cd test/bench && $(GO) run ./attack -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

endure: build java ## slow disks beside Apache Kafka's, and a thousand restarts on busy cores: half an hour; the table of docs/BENCHMARKS.md (strace)
	cd test/bench && $(GO) run ./endure -bin ../../$(BIN) -write ../../docs/BENCHMARKS.md

power: build ## power loss on a loop-mounted file system, and kill -9 of everything (root)
	$(GO) test -count=1 -timeout 30m -tags power -run TestPower -v ./test/chaos

chaos: build ## three nodes on machines of their own, and everything that can happen to these: TEST_SEEDS schedules of three minutes, or one TEST_SEED (root)
	TEST_BIN=$(CURDIR)/$(BIN) $(GO) test -count=1 -timeout 24h -tags chaos -run TestChaos -v ./test/chaos

REPEATS ?= 30
failover: build ## how long partitions take no writes when something happens to their leader, in 45 minutes; the table of docs/BENCHMARKS.md (root)
	cd test/bench && $(GO) run ./failover -bin ../../$(BIN) -repeats $(REPEATS) -write ../../docs/BENCHMARKS.md

upgrade: build ## three nodes of an earlier version, upgraded one by one under load, then replicated and killed in turn (the history of this clone)
	TEST_BIN=$(CURDIR)/$(BIN) $(GO) test -count=1 -timeout 20m -tags upgrade -run 'TestRollingUpgrade|TestEarlierNodesBesideTLS|TestPropertiesOfTheEarlierVersion' -v ./test/upgrade

grow: build ## a single node with 1 GiB and groups grows to three under load, and a lost disk is filled again: TEST_MIB=N
	TEST_BIN=$(CURDIR)/$(BIN) $(GO) test -count=1 -timeout 20m -tags upgrade -run TestASingleNodeGrows -v ./test/upgrade

lint: ## formatting, vet, staticcheck, and whether it compiles for other systems
	@out=$$($(TOOL) gofumpt -l cmd internal test tools); if [ -n "$$out" ]; then echo "gofumpt: $$out"; exit 1; fi
	$(GO) vet -tags $(TAGS) ./...
	cd test/clients && $(GO) vet ./... && CGO_ENABLED=1 $(GO) vet ./...
	cd test/suites && $(GO) vet ./...
	cd test/bench && $(GO) vet ./...
	$(TOOL) staticcheck -tags $(TAGS) ./...
	cd tools && $(GO) vet ./... && $(GO) build -o ../bin/typecheck ./typecheck
	bin/typecheck -tags $(TAGS) $(OTHERS)

generate: ## what is made from proto/ and from the tables
	cd tools && $(GO) build -o ../bin/protogen ./protogen
	bin/protogen
	$(GO) generate ./...

build-all: ## the binary for every system it runs on
	for t in $(SYSTEMS); do \
	  GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -trimpath -ldflags '$(LDFLAGS)' \
	    -o bin/chronik-server-$${t%/*}-$${t#*/}$$([ $${t%/*} = windows ] && echo .exe) ./cmd/chronik-server || exit 1; done

clean: ## what the other targets left in bin/
	rm -rf bin
