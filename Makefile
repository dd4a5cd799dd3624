# "make help" lists the targets. A target's comment is "## duration | prerequisites | description".
# .ci/run or .ci/release must call every target that tests something; test/ci checks that.
export CGO_ENABLED ?= 0
GO       ?= go
GOTEST   ?= $(GO) test
# TESTFLAGS come after a target's own flags, and so override them: make clients TESTFLAGS='-run TestKcat'
TEST     := $(GOTEST) -count=1
# invariant: costly checks. synctests: kgo's mutexes are channels, so that its groups run in fake time.
TAGS     := invariant,synctests
# The tags of tests that only their own targets run.
OPTIONAL := chaos,deploy,eos,migration,power,upgrade
BIN      := bin/chronik-server
# All tests of the built server share one binary.
export TEST_BIN := $(abspath $(BIN))
# VERSION=... overrides the release number in cmd/chronik-server/main.go.
LDFLAGS  := -s -w $(if $(VERSION),-X main.version=$(VERSION))
TOOL     := $(GO) tool -modfile=tools/go.mod
SYSTEMS  ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
# One for each kind of system that is not the usual one.
OTHERS   := linux/arm64 darwin/arm64 windows/amd64

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*[#] .* | .*/\1/p' $(MAKEFILE_LIST))

##@ Everyday

help: ## 0 s | - | print this list
	@awk -F ' *\\| *' '/^##@/ { printf "%s%-17s %-8s %-14s\n", gap, substr($$0, 5), "TAKES", "NEEDS"; gap = "\n" } \
	  /^[a-z-]+:.*## / { name = $$1; sub(/:.*/, "", name); sub(/.*## /, "", $$1); printf "  %-15s %-8s %-14s %s\n", name, $$1, $$2, $$3 }' $(MAKEFILE_LIST)
	@printf '\nDurations are estimates for 2 idle cores with a warm build cache. Benchmarks rewrite their table in docs/.\n'

build: ## 5 s | - | build bin/chronik-server
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/chronik-server

# Several packages run at once because some tests only wait for a timeout.
check: ## 1 min | - | format, vet and run the short tests of cmd/ and internal/
	$(TOOL) gofumpt -w chroniktest cmd internal test tools
	$(GO) vet -tags $(TAGS) ./...
	$(GO) test -vet=off -short -p 4 -tags $(TAGS) ./cmd/... ./internal/... ./test/mutants

# The slowest packages start first, so that no core idles at the end. Tests and the linker allocate much and keep little.
test: export GOGC ?= 400
test: build ## 7 min | - | run the unit, integration and simulation tests
	$(TEST) -vet=off -p 4 -timeout 30m -tags $(TAGS) $(TESTFLAGS) ./test/process/... ./test/fake/... ./cmd/... ./...

demo: build ## 10 s | - | kill the Raft leader of a local three-node cluster under load
	$(BIN) demo

generate: ## 10 s | - | regenerate the protobuf code and docs/reference
	cd tools && $(GO) build -o ../bin/protogen ./protogen
	bin/protogen
	GOFLAGS="$$GOFLAGS -tags=$(TAGS)" $(GO) generate ./...

clean: ## 0 s | - | remove bin/ and dist/
	rm -rf bin dist

##@ Checks

lint: ## 2 min | C compiler | check formatting, vet, staticcheck and cross-compilation
	@out=$$($(TOOL) gofumpt -l chroniktest cmd internal test tools); if [ -n "$$out" ]; then echo "gofumpt: $$out"; exit 1; fi
	$(GO) vet -tags $(TAGS),$(OPTIONAL) ./...
	cd test/interop/clients && $(GO) vet ./... && CGO_ENABLED=1 $(GO) vet ./...
	cd test/interop/schemas && CGO_ENABLED=1 $(GO) vet ./...
	cd test/interop/suites && $(GO) vet ./...
	cd test/bench && $(GO) vet ./...
	cd test/console && $(GO) vet ./...
	cd test/embedded && $(GO) vet -tags $(TAGS) ./...
	$(TOOL) staticcheck -tags $(TAGS),$(OPTIONAL) ./...
	cd tools && $(GO) vet ./... && $(GO) build -o ../bin/typecheck ./typecheck
	bin/typecheck -tags $(TAGS) $(OTHERS)

lint-deploy: ## 2 min | shellcheck | check the shell scripts, and the types of the Testcontainers examples (with Maven, npm and Python)
	shellcheck -x $$(git grep -lE '^#!(/bin/|/usr/bin/env )(ba)?sh|^# shellcheck' .ci deploy internal test/deploy)
	dir=$$(mktemp -d) && trap 'rm -r "$$dir"' EXIT && test/deploy/testcontainers/build.sh "$$dir"

test-tools: build ## 10 s | - | test the benchmark program and the tools of the build
	cd test/bench && $(TEST) ./...
	cd tools && $(TEST) ./...

# Each test binary gets one processor: on two, the timers of a synctest bubble can crash the race detector
# (https://go.dev/issue/78156). Without atexit_sleep_ms, each would also sleep for a second at its end.
# Below clear_shadow_mmap_threshold, the detector clears a new buffer's shadow memory in place, which saves page faults.
# The slowest packages start first, as in "make test".
PACKAGES ?= ./test/fake/... ./...
race: export CGO_ENABLED = 1
race: export GORACE += atexit_sleep_ms=0 clear_shadow_mmap_threshold=8388608
race: ## 12 min | C compiler | run the short tests with the race detector; PACKAGES (all)
	$(TEST) -vet=off -race -short -cpu 1 -timeout 30m -tags $(TAGS) $(TESTFLAGS) $(PACKAGES)
	cd test/embedded && $(TEST) -vet=off -race -tags $(TAGS) $(TESTFLAGS) ./...

##@ Faults

# In the folder of the package, so that its summary is shown while it passes too.
sim: ## 15 min | - | simulate faults in fake time; TEST_SEEDS=N or A-B (200), TEST_SEED=N, TEST_TIMES=M, TEST_SECONDS (30), TEST_LOAD=registry, TEST_BACKUP=1, TEST_MIRROR=1, TEST_QUEUE_WAITS=1, TEST_DRIVES=1, TEST_RELAY=1
	cd test/fake/sim && TEST_SEEDS=$${TEST_SEEDS:-200} $(TEST) -timeout 0 -tags $(TAGS) -run 'TestSchedules$$' $(TESTFLAGS) .

corruption: ## 15 min | - | corrupt every field of every file in a data directory; ROWS=file/fault/role/stop
	TEST_SWEEP=1 $(TEST) -timeout 0 -tags $(TAGS) -run 'TestSweep/$(ROWS)' $(TESTFLAGS) ./test/fake/corruption

chaos: build ## 3 min | root | inject faults into three nodes in network namespaces; duration per seed; TEST_SEEDS or TEST_SEED, TEST_LOAD=registry, TEST_MIRROR=1, TEST_DRIVES=1, TEST_RELAY=1
	$(TEST) -timeout 24h -tags chaos -run TestChaos -v $(TESTFLAGS) ./test/process/chaos

power: build ## 5 min | root | cut the power of a loop-mounted file system, and kill -9 all nodes
	$(TEST) -timeout 30m -tags power -run TestPower -v $(TESTFLAGS) ./test/process/chaos

GROWTH := TestASingleNodeGrows|TestAClusterGrowsAndShrinks
upgrade: build ## 3 min | git history | run rolling upgrades from every release under load
	$(TEST) -timeout 20m -tags $(TAGS),upgrade -skip '$(GROWTH)' -v $(TESTFLAGS) ./test/process/upgrade

grow: build ## 4 min | - | under load, grow one node to three and replace a disk, then three to six and back; TEST_MIB (1024)
	$(TEST) -timeout 20m -tags $(TAGS),upgrade -run '$(GROWTH)' -v $(TESTFLAGS) ./test/process/upgrade

mutants: build ## 15 min | - | check that the tests catch deliberate bugs; TEST_MUTANTS=name,...
	TEST_MUTANTS=$${TEST_MUTANTS:-1} $(TEST) -timeout 90m -run TestMutantsAreCaught -v $(TESTFLAGS) ./test/mutants

FUZZTIME ?= 10s
FUZZDIRS ?= internal
# The packages that show the fuzzer what it has reached. With all that a test is made of, as go test -fuzz has it, up to nine tenths of the time
# go into looking.
FUZZED   := github.com/chronik-stream/chronik github.com/klauspost/compress github.com/pierrec/lz4 go.yaml.in/yaml
# Before Go 1.27 the end of that time is now and then told as a failure, without an input that has failed (https://go.dev/issue/75804).
fuzz: ## 10 min | - | run every fuzz target in FUZZDIRS for FUZZTIME (10s)
	@mkdir -p bin; cache=$$($(GO) env GOCACHE)/fuzz; grep -rlE '^func Fuzz' --include='*_test.go' $(FUZZDIRS) | xargs -n1 dirname | sort -u | while read -r dir; do \
	  $(GO) test -c -tags $(TAGS) $(FUZZED:%='-gcflags=%/...=-d=libfuzzer') -o bin/fuzz.test ./$$dir || exit 1; \
	  for f in $$(grep -hoE '^func Fuzz[A-Za-z0-9_]*' $$dir/*_test.go | awk '{print $$2}'); do \
	    echo "$$dir $$f"; (cd $$dir && $(CURDIR)/bin/fuzz.test -test.run '^$$' -test.fuzz "^$$f\$$" -test.fuzztime $(FUZZTIME) -test.fuzzminimizetime 10x \
	      -test.fuzzcachedir "$$cache/$$dir") 2>&1 | tee bin/fuzz.log; \
	    ! grep -q 'Failing input' bin/fuzz.log && grep -qxE 'PASS|    context deadline exceeded' bin/fuzz.log || exit 1; done; done

##@ Other programs

clients: build ## 5 min | cc, JDK, kcat | test nine Kafka clients and Kafka's own tools (also needs Maven, npm, pip and MIT Kerberos)
	cd test/interop/clients && CGO_ENABLED=1 $(TEST) -timeout 40m $(TESTFLAGS) ./...

java: ## 1 min | JDK, Maven | download Apache Kafka and the other dependencies in test/harness/kafka/pom.xml
	cd test/interop/clients && $(GO) test -count=1 -run TestClassPaths .

schema-clients: build ## 2 min | cc, npm, JDK | test the schema registry with third-party serializers and clients (also needs pip and Maven)
	cd test/interop/schemas && CGO_ENABLED=1 $(TEST) $(TESTFLAGS) .

schema-conformance: ## 1 min | JDK, Maven | compare Avro verdicts with Apache Avro; also Confluent's examples in the checkout TEST_CONFLUENT_SOURCE, and TEST_JSON_SCHEMA_SUITE
	mvn -q -B -f internal/schema/testdata/pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/bin/avro
	TEST_AVRO_JARS=$(CURDIR)/bin/avro $(TEST) -tags $(TAGS) -v -run 'AgreesWithJava|AgreeWithConfluent|TestSuite' $(TESTFLAGS) ./internal/schema

stores: build ## 2 min | store servers | test object stores with minio, weed and azurite-blob on the PATH; TEST_STORES=minio,...
	TEST_STORES=$${TEST_STORES:-minio,seaweedfs,azurite} $(TEST) -tags $(TAGS) -run TestStores $(TESTFLAGS) ./test/process/stores

console: build ## 1 min | Chromium, npm | type-check the web console's script, and test its pages in a browser; TEST_SCREENSHOTS=dir
	npx --yes --package typescript@5.9.3 tsc --project test/console
	cd test/console && $(TEST) $(TESTFLAGS) .

eos: build ## 12 min | JDK, Maven | kill nodes and exactly-once applications: Streams, Connect, MirrorMaker, Flink, Spring; TEST_SECONDS (120) each
	$(TEST) -timeout 24h -tags eos -v $(TESTFLAGS) ./test/interop/eos

migration: build ## 15 min | JDK, mvn, kcat | import, undo and export with Kafka 3.3, 3.9 and 4.4, also under running clients, with deleted files, after ZooKeeper, and with MIT Kerberos; as root, also with the image's variables
	$(TEST) -timeout 40m -tags migration -skip '^TestMirror' -v $(TESTFLAGS) ./test/interop/migration

mirror: build ## 13 min | JDK, mvn, kcat | mirror Kafka 2.8, 3.9, 4.4 and Chronik while nodes are killed; promote, fail over and fail back with real clients (also needs pip)
	$(TEST) -timeout 40m -tags migration -run '^TestMirror' -v $(TESTFLAGS) ./test/interop/migration

suites: build java ## 25 min | root, JDK, mvn | run the test suites of franz-go, kafka-go and sarama
	cd test/interop/suites && $(TEST) -timeout 40m -v $(TESTFLAGS) ./...

##@ Packaging

DIST    ?= dist
DOCKER  ?= docker
IMAGE   ?= chronik
RELEASE  = $(or $(VERSION),$(shell sed -n 's/^var version = "\(.*\)"/\1/p' cmd/chronik-server/main.go))

build-all: ## 5 min | - | build the binary for every supported platform
	for t in $(SYSTEMS); do \
	  GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -trimpath -ldflags '$(LDFLAGS)' \
	    -o bin/chronik-server-$${t%/*}-$${t#*/}$$([ $${t%/*} = windows ] && echo .exe) ./cmd/chronik-server || exit 1; done

dist: ## 6 min | zip | build archives, deb and rpm packages and checksums in dist/; SYSTEMS="linux/amd64 ..."
	GO='$(GO)' LDFLAGS='$(LDFLAGS)' VERSION='$(RELEASE)' DIST='$(DIST)' deploy/packages/dist.sh $(SYSTEMS)

# Podman's default format would drop the health check.
image: ## 2 min | Docker | build the container image; IMAGE (chronik), DOCKER=podman, IMAGE_FLAGS
	BUILDAH_FORMAT=docker $(DOCKER) build --build-arg VERSION=$(RELEASE) -t $(IMAGE) $(IMAGE_FLAGS) .

deploy-test: export TEST_DEPLOY_DIR ?= /var/cache/chronik-deploy-test
deploy-test: ## 15 min | root, podman | test the image, compose files, packages, chart and dashboard; see test/deploy/README.md
	test/deploy/prepare.sh
	$(TEST) -timeout 40m -tags $(TAGS),deploy -v $(TESTFLAGS) ./test/deploy

##@ Benchmarks

NAME := speed
# A run with ARGS may be partial, so it records its results only with ARGS=-write.
bench: build ## 20 min | - | run the benchmark NAME (speed) with the flags ARGS; NAME=list lists them; BASELINE=binary
	cd test/bench && $(GO) run . $(NAME) -bin $(abspath $(BIN)) $(if $(BASELINE),-baseline '$(abspath $(BASELINE))') \
	  $(if $(filter failover,$(NAME)),$(REPEATS:%=-repeats %)) $(or $(ARGS),-write)

ALIASES := accept attack endure failover growth versus versus-cluster \
  $(addprefix bench-,backup cluster groups import journal keyed mirror registry share tiered txn)
.PHONY: $(ALIASES)
$(ALIASES):
	$(MAKE) bench NAME=$(@:bench-%=%)
versus: bench-keyed versus-cluster

bench-console: build ## 2 min | - | measure the web console's lists and searches, for docs/operations/console.md
	cd test/console && TEST_BIN=$(CURDIR)/$(BIN) TEST_MEASURE=1 $(GO) test -count=1 -timeout 20m -run TestMeasure -v .

microbench: ## 5 min | - | run the Go benchmarks in internal/
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...
