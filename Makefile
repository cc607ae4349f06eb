# `make help` lists the targets: those with a `##` comment, under the `##@` headings.
TARGET := $(or $(CARGO_TARGET_DIR),target)
QUICK := $(abspath $(TARGET))/quick/logbus
RELEASE := $(abspath $(TARGET))/release/logbus
NODE_TEST := node --test --test-reporter=spec --test-reporter-destination=stdout \
	--test-reporter=./tests/console/support/skip-reporter.js --test-reporter-destination=stderr
SUITES := $(sort $(patsubst tests/suites/%/run,%,$(wildcard tests/suites/*/run)))
ARGS :=
# Many tests wait for servers, so one at a time per core would leave the cores idle.
TEST_THREADS ?= $(shell expr $$(getconf _NPROCESSORS_ONLN) + 4)

# scripts/skip collects the skipped tests in this file.
export LOGBUS_TEST_SKIP_LOG := $(abspath $(TARGET))/skipped-tests.txt

# No test may request credentials from the instance metadata service of the machine that runs it.
export AWS_EC2_METADATA_DISABLED := true

.DEFAULT_GOAL := help
# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z -]*\):.*/\1/p' Makefile) $(SUITES:%=test-%)

##@ Every day

# With --examples, Cargo selects the same features as for the tests, so that both share one build.
demo: ## Build logbus without optimization, and try it on four temporary brokers
	@echo "This build is not optimized. For real use, run: cargo install --locked --path ."
	cargo build --profile quick --bin logbus --examples
	@$(QUICK) demo

run: ## Start a broker on 127.0.0.1:9092, with its data in ./logbus-data
	cargo run --release -- broker

release: ## Build the release binary
	cargo build --release

unit: ## Run the tests that need no installed tools
	cargo test --profile quick --lib
	cargo test --profile quick --test it house

check: export CARGO_INCREMENTAL = 1
check: lint-scripts clippy ## Run the linters and unit tests incrementally, for use while you work
	cargo test --profile quick --lib

# The stages never overlap, so that a test does not compete with a compiler or a browser.
test: ## Run the quick tier, which every change must pass; installs what it needs
	@rm -f $(LOGBUS_TEST_SKIP_LOG)
	@scripts/stages test-prepare test-rust-quick test-console
	@scripts/skip --summary

test-slow: ## Run the slow tests that every change must also pass; installs what it needs
	@rm -f $(LOGBUS_TEST_SKIP_LOG)
	@scripts/stages test-prepare test-rust-slow test-tools
	@scripts/skip --summary

lint: ## Check formatting, lints and types; installs what it needs
	@scripts/stages setup-quick lint-scripts clippy

golden: ## Regenerate the committed generated files; review the diff before you commit
	UPDATE_GOLDEN=1 INSTA_UPDATE=always cargo test --profile quick

test-full: export LOGBUS_TEST_NO_SKIPS = 1
test-full: setup test test-slow lint deny test-release test-timing test-disk-failure $(SUITES:%=test-%) test-portable cross-check flights sim \
	chaos-xfs histories power-cuts unsynced test-dist package-test
test-full: ## Run those tests, the linters and all suites before a release, as root (several hours)
	cargo test --profile quick --doc
	PROPTEST_CASES=3000 cargo test --profile quick --lib cleaner::
	DAMAGED_LOGS=10000 LOGBUS_BIN=$(RELEASE) cargo test --profile quick --test it damaged_logs::
	LOGBUS_LAG_DAYS=0..1000 cargo test --profile fast --package logbus-alerts --lib simulation::
	CRASH_STATES=100000 cargo test --profile quick --lib crash_states::
	EXHAUSTIVE=1 cargo test --profile quick --lib -- torn:: no_screen_panics
	cargo test --profile quick --lib -- --ignored tasks_have_one_owner_in_many_histories a_thousand_sequences_of_unclean_elections
	@scripts/skip --summary

setup: ## Install all test tools: kcat, the Python clients, Apache Kafka's jars and more
	@scripts/setup/test-env

help: ## List the targets
	@scripts/make-help

##@ Parts of `make test` and `make test-slow`

setup-quick: ## Install only the tools of the quick tier
	@scripts/setup/test-env quick

# Cargo would take make's number of jobs for its own.
test-build: ## Build the tests and target/quick/logbus
	MAKEFLAGS= MFLAGS= cargo test --profile quick --no-run

# Installing mostly waits for the network, so it runs beside the build.
test-prepare: ## Run `setup-quick` and `test-build`
	@$(MAKE) --no-print-directory -j2 setup-quick test-build

# With a fixed seed, a property test cannot fail by chance. `make soak` tries other seeds.
test-rust: export PROPTEST_RNG_SEED ?= 1
test-rust: ## Run the Rust tests of both, after `make test-prepare` (ARGS=NAME for those whose name contains NAME)
	TMPDIR=$$(scripts/test-tmpdir) && export TMPDIR && \
	PATH="$$PATH:$(CURDIR)/.cache/nextest/bin" cargo nextest run --cargo-profile quick --test-threads $(TEST_THREADS) $(ARGS)

test-rust-quick: ## Run those of `make test`
	@$(MAKE) --no-print-directory test-rust ARGS="--profile quick-tier"

test-rust-slow: ## Run those of `make test-slow`
	@$(MAKE) --no-print-directory test-rust ARGS="--profile quick-tier --ignore-default-filter -E 'not default()'"

test-tools: ## Run the quick parts of the suites, after `make test-prepare`
	@$(MAKE) --no-print-directory --output-sync -j3 parity-stored commands-quick planner-quick sql-quick versions-coverage

test-console: ## Drive every view and action of the web console in Chromium, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) --test-concurrency=2 tests/console/*.test.js

parity-stored: ## Compare the Kafka-named tools with the stored output of Kafka's, after `make test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/parity/run --stored

commands-quick: ## Run a few hundred generated command lines, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/commands/run --quick

planner-quick: ## Play two histories of reassignments, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/planner/run --quick

sql-quick: ## Compare a few hundred generated queries with SQLite and DuckDB, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/sql/run --quick

versions-coverage: ## Check that tests/suites/versions has a row for every command and route, after `make test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/versions/run --coverage

##@ Parts of `make lint`

lint-scripts: ## Check formatting, and run the shell, Python and JavaScript linters and type checkers
	cargo fmt --check
	scripts/lint

# The tests' profile, so that build scripts and macros are compiled only once.
clippy: ## Run clippy on all Rust code
	cargo clippy --profile quick --all-targets -- -D warnings

##@ Suites: `make test-NAME` runs tests/suites/NAME/run on the release binary. Run it after a change to what is in [brackets]

$(SUITES:%=test-%): test-%: setup release
	LOGBUS_BIN=$(RELEASE) tests/suites/$*/run $(ARGS)

##@ More tests. Run one after a change to what is in [brackets]

versions-smoke: ## Run the main commands on Kafka 3.6, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) tests/suites/versions/run --smoke

# The slow tests wait for JVMs and for large amounts of data.
test-release test-timing flights runbooks: export LOGBUS_TEST_WAIT_SECONDS ?= 300
test-release test-portable: export RUST_TEST_THREADS ?= $(TEST_THREADS)

test-release: setup release ## Run all integration tests, the slow ones included, on the release binary [the broker]
	LOGBUS_BIN=$(RELEASE) cargo test --profile quick --test it -- --include-ignored
	LOGBUS_BIN=$(RELEASE) $(NODE_TEST) --test-concurrency=1 tests/console/*.test.js tests/console/slow/*.test.js

test-timing: release ## Assert failover times and throttle rates on the release binary; needs an idle machine [replication]
	LOGBUS_BIN=$(RELEASE) LOGBUS_TEST_TIMING=1 cargo test --profile quick --test it -- \
		--include-ignored --test-threads=1 cluster::failover:: cluster::full_disks:: cluster::throttle:: a_sole_voter_adds_another

test-disk-failure: setup release ## Fail disks under leaders and followers, as root; needs an idle machine (DISKS="--role leader" for less) [log directories]
	scripts/python tests/suites/chaos/disk_failure.py --logbus $(RELEASE) $(DISKS)

chaos-xfs: setup release ## Inject each kind of fault once on XFS, as root; installs xfsprogs
	scripts/setup/test-env xfs
	scripts/python tests/suites/chaos/run.py --logbus $(RELEASE) --file-system xfs --minutes $(or $(MINUTES),1) $(if $(SEED),--seed $(SEED)) $(ARGS)

histories: setup release ## Play 80 histories of an operator's steps, as root (HISTORIES=5 SEED=… JOBS=… for others) [startup, elections, recovery, tiering, cleanup]
	scripts/python tests/suites/chaos/history.py --logbus $(RELEASE) --histories $(or $(HISTORIES),80) --seed $(or $(SEED),1) \
		--jobs $(or $(JOBS),$$((3 * $$(nproc)))) $(ARGS)

power-cuts: setup release ## Cut the power of three nodes 20 times, and lose no record, as root (ARGS=--kafka for Apache Kafka) [elections]
	scripts/python tests/suites/chaos/history.py --logbus $(RELEASE) --only power-cuts --histories 5 --seed $(or $(SEED),1) $(ARGS)

unsynced: ## Run the chaos test and the histories on brokers that acknowledge records before they sync them, as root [recovery, elections]
	@$(MAKE) --no-print-directory test-chaos ARGS=--unsynced
	@$(MAKE) --no-print-directory histories ARGS=--unsynced

sim: release ## Simulate a million faults: 1,000 seeds of 1,000 steps (SIM="--seed 7" for other seeds)
	$(RELEASE) sim --seeds 1000 --steps 1000 $(SIM)

flights: setup release ## Send all 336,776 flight records through every client
	LOGBUS_BIN=$(RELEASE) LOGBUS_FLIGHTS=336776 cargo test --profile quick --test it -- --include-ignored clients::

runbooks: setup ## Run every runbook on a broken cluster and on a healthy one
	cargo test --profile quick --test it -- --include-ignored runbooks

test-json-schema: ## Run a checkout of json-schema-org/JSON-Schema-Test-Suite in SUITE=DIRECTORY [JSON Schema validation]
	@test -d "$(SUITE)/tests" || { echo "set SUITE to a checkout of json-schema-org/JSON-Schema-Test-Suite" >&2; exit 2; }
	JSON_SCHEMA_SUITE="$$(cd "$(SUITE)" && pwd)" cargo test --profile quick -p logbus-schema --lib -- --ignored --nocapture json::tests::official

# Its own directory, because the build would replace the binary that the other tests run.
test-portable: setup ## Run the Rust tests on Linux with the code for macOS (PORTABLE="--test it bench" for less) [platform]
	cargo clippy --profile quick --target-dir $(TARGET)/portable -p logbus-platform --features portable --all-targets -- -D warnings
	cargo test --profile quick --target-dir $(TARGET)/portable --features portable $(PORTABLE)

cross-check: ## Compile for macOS and Linux on ARM, without linking; needs micromamba (CROSS=aarch64-apple-darwin for one) [system calls, dependencies]
	scripts/cross-check $(or $(CROSS),aarch64-apple-darwin aarch64-unknown-linux-gnu)

soak: setup ## Run the tests ten times under CPU load, as root (hours; SOAK="--runs 2" for less)
	scripts/soak.py $(SOAK)

nightly: ## Run the benchmark smoke test, and five minutes of chaos with a new seed
	$(MAKE) bench-smoke
	$(MAKE) test-chaos

##@ Benchmarks

bench: setup release ## Benchmark logbus and Apache Kafka (hours; BENCH="--rows start,produce-1k" for less)
	@scripts/setup/bench-env
	benches/run pairs kafka $(RELEASE) --load $(RELEASE) $(BENCH)

bench-row: setup release ## Benchmark one workload against Apache Kafka: ROW=produce-1k
	@scripts/setup/bench-env
	benches/run pairs kafka $(RELEASE) --load $(RELEASE) --rows $(or $(ROW),produce-1k)

bench-smoke: ## Check instruction counts and ratios to the null broker (a minute, after an optimized build)
	benches/run smoke

bench-baseline: ## Update the instruction counts; explain the change in the commit
	benches/run instructions --rewrite

##@ Generated files

parity-record: setup test-build ## Record the output of Kafka's tools, which `make test-slow` compares with ours
	LOGBUS_BIN=$(QUICK) tests/suites/parity/run --record $(ARGS)

screenshots: setup release ## Update the screenshots in docs/images (17 minutes)
	LOGBUS_BIN=$(RELEASE) node tests/console/screenshots.js

##@ Releases

dist: ## Write a release archive for glibc 2.28 or macOS, and its checksum, to target/dist
	binary=$$(scripts/release/build) && scripts/release/dist "$$binary" $(TARGET)/dist

test-dist: dist ## Run Getting started with that archive (needs jq, and the ports 9092 and 8082)
	scripts/release/test-dist $(TARGET)/dist

publish: ## Attach the archives in target/dist to a draft release of the current tag on GitHub (needs gh)
	gh release create "$$(git describe --tags --exact-match)" --draft --verify-tag --notes "See CHANGELOG.md." \
		$(TARGET)/dist/logbus-*.tar.gz*

package: release ## Build the Debian packages in target/package
	scripts/release/package $(TARGET)/release/logbus $(TARGET)/package

package-test: package ## Test the packages on a fresh Debian system, as root
	scripts/setup/test-env packaging
	scripts/release/test-package $(TARGET)/package

deny: ## Check the licences, sources and advisories of dependencies; installs cargo-deny
	@scripts/setup/test-env deny
	scripts/deny
