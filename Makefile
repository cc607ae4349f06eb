# `make help` lists the targets.
TARGET := $(or $(CARGO_TARGET_DIR),target)
QUICK := $(abspath $(TARGET))/quick/logbus
RELEASE := $(abspath $(TARGET))/release/logbus
NODE_TEST := node --test --test-reporter=spec --test-reporter-destination=stdout \
	--test-reporter=./tests/console/support/skip-reporter.js --test-reporter-destination=stderr

# scripts/skip collects the skipped tests in this file.
export LOGBUS_TEST_SKIP_LOG := $(abspath $(TARGET))/skipped-tests.txt

# No test may request credentials from the instance metadata service of the machine that runs it.
export AWS_EC2_METADATA_DISABLED := true

.DEFAULT_GOAL := help
.PHONY: help run release test test-suites lint-when-idle test-full test-release test-timing test-disk-failure test-api test-build test-console test-schemas test-json-schema test-groups test-migration test-mirror test-buckets test-tiering test-alerts test-kerberos test-routes test-restart test-versions versions-smoke test-sql test-ktls test-portable cross-check screenshots parity-stored lint check unit soak flights parity parity-record runbooks contract sim chaos chaos-xfs histories nightly golden dist package package-test container-test deny setup bench bench-row bench-smoke bench-baseline

help: ## List the targets
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 23

run: ## Start a broker on 127.0.0.1:9092, with its data in ./logbus-data
	cargo run --release -- broker

release: ## Build the release binary
	cargo build --release

# Many tests wait for servers, so one thread per core would leave the cores idle.
test test-release: export RUST_TEST_THREADS ?= $(shell expr $$(nproc) + 2)

# The test suites wait a lot, so the linters run beside them and get the CPU time that they leave.
test: setup test-build ## Run the quick tier, which every change must pass; installs what the tests need
	@rm -f $(LOGBUS_TEST_SKIP_LOG)
	$(MAKE) --no-print-directory --output-sync -j2 test-suites lint-when-idle
	@scripts/skip --summary

test-suites:
	cargo test --profile quick
	$(MAKE) --no-print-directory parity-stored
	$(MAKE) --no-print-directory versions-smoke
	$(MAKE) --no-print-directory test-console

lint-when-idle:
	nice -n 19 $(MAKE) --no-print-directory test-api lint

test-full: export LOGBUS_TEST_NO_SKIPS = 1
test-full: test test-release test-timing test-disk-failure test-schemas test-groups test-migration test-mirror test-buckets test-tiering test-alerts test-kerberos test-routes test-restart test-versions test-sql test-ktls test-portable cross-check parity flights sim chaos chaos-xfs histories contract package-test container-test ## Run both tiers, as root (several hours)
	PROPTEST_CASES=3000 cargo test --profile quick --lib cleaner::
	CRASH_STATES=100000 cargo test --profile quick --lib crash_states::
	EXHAUSTIVE=1 cargo test --profile quick --lib -- torn:: no_screen_panics
	cargo test --profile quick --lib -- --ignored tasks_have_one_owner_in_many_histories a_thousand_sequences_of_unclean_elections
	@scripts/skip --summary

test-release: setup release ## Run all integration tests, the slow ones included, on the release binary
	LOGBUS_BIN=$(RELEASE) cargo test --profile quick --test it -- --include-ignored
	LOGBUS_BIN=$(RELEASE) $(NODE_TEST) --test-concurrency=1 tests/console/*.test.js

test-timing: release ## Assert failover times and throttle rates on the release binary; needs an idle machine
	LOGBUS_BIN=$(RELEASE) LOGBUS_TEST_TIMING=1 cargo test --profile quick --test it -- \
		--include-ignored --test-threads=1 cluster::failover:: cluster::full_disks:: cluster::throttle::

test-disk-failure: setup release ## Fail disks under leaders and followers, as root; needs an idle machine (DISKS="--role leader" for less)
	.cache/venv/bin/python tests/suites/chaos/disk_failure.py --logbus $(RELEASE) $(DISKS)

test-api: ## Compare the library's public API with that of the latest release
	python3 -m unittest discover --quiet tests/api
	tests/api/check.py

test-build:
	cargo test --profile quick --no-run

test-console: ## Drive every view and action of the web console in Chromium, after `make setup test-build`
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/clients.test.js
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/console.test.js
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/alerts.test.js
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/manage.test.js
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/grants.test.js
	LOGBUS_BIN=$(QUICK) $(NODE_TEST) tests/console/editors.test.js

test-schemas: setup release ## Test the Schema Registry with real clients, under failover, and against Apache Avro
	tests/suites/schemas/setup
	tests/suites/schemas/clients.py --logbus $(RELEASE)
	tests/suites/schemas/failover.py --logbus $(RELEASE)
	tests/suites/schemas/failover.py --logbus $(RELEASE) --kafka
	cargo test --profile quick -p logbus-schema --lib -- --ignored avro::

test-json-schema: ## Run the official JSON Schema tests from the checkout in SUITE=DIRECTORY
	@test -d "$(SUITE)/tests" || { echo "set SUITE to a checkout of json-schema-org/JSON-Schema-Test-Suite" >&2; exit 2; }
	JSON_SCHEMA_SUITE="$$(cd "$(SUITE)" && pwd)" cargo test --profile quick -p logbus-schema --lib -- --ignored --nocapture json::tests::official

test-groups: setup release ## Test consumer, share and Streams groups with real clients, under kills, and across migrations
	.cache/venv/bin/python tests/suites/groups/clients.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/groups/migration.py --logbus $(RELEASE)

test-migration: setup release ## Migrate clusters from Apache Kafka and back, under load (MIGRATION="--release 4.1.1" for another than 3.9.1)
	.cache/venv/bin/python tests/suites/migration/round_trip.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/migration/older_release.py --logbus $(RELEASE) $(MIGRATION)
	.cache/venv/bin/python tests/suites/migration/from_zookeeper.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/migration/failed_voter.py --logbus $(RELEASE)

test-mirror: setup release ## Cut over and fail over from Kafka 3.6 with logbus copy, and run its MirrorMaker 2 connectors
	.cache/venv/bin/python tests/suites/mirror/cutover.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/mirror/mirror_maker.py --logbus $(RELEASE)

test-buckets: release ## Test backups in an S3 store (SeaweedFS): kills, two writers, wrong keys and pruning
	python3 tests/suites/buckets/backups.py --logbus $(RELEASE)

test-tiering: setup release ## Test tiered topics with SeaweedFS, against Kafka 4.4 and under chaos, as root (ROWS=10000 MINUTES=1 for less)
	.cache/venv/bin/python tests/suites/tiering/flights.py --logbus $(RELEASE) $(if $(ROWS),--rows $(ROWS))
	.cache/venv/bin/python tests/suites/tiering/compare.py --logbus $(RELEASE)
	tests/suites/chaos/run.py --logbus $(RELEASE) --tiered --minutes $(or $(MINUTES),10) $(if $(SEED),--seed $(SEED))

test-alerts: setup release ## Send the alerts of Apache Kafka and Connect to Alertmanager and a webhook
	.cache/venv/bin/python tests/suites/alerts/incidents.py --logbus $(RELEASE)

test-routes: setup release ## Reach Apache Kafka through sshd and a SOCKS proxy, as root
	.cache/venv/bin/python tests/suites/routes/bastion.py --logbus $(RELEASE)

test-kerberos: setup release ## Authenticate the tools to Apache Kafka, and Java and kcat to logbus, with an MIT KDC
	tests/suites/kerberos/setup
	.cache/venv/bin/python tests/suites/kerberos/tools_on_kafka.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/kerberos/clients_on_logbus.py --logbus $(RELEASE)

test-restart: setup release ## Roll logbus, Kafka 3.6 and Kafka 4.4 under load (RESTART="--cluster logbus" for less)
	.cache/venv/bin/python tests/suites/restart/rolling_restart.py --logbus $(RELEASE) $(RESTART)

test-versions: setup release ## Run every command on Kafka 2.8 to 4.4 (VERSIONS="--release 3.6.2 --rows lag" for less)
	.cache/venv/bin/python tests/suites/versions/run.py --logbus $(RELEASE) $(VERSIONS)
	$(if $(VERSIONS),,LOGBUS_BIN=$(RELEASE) python3 -m unittest discover --start-directory tests/suites/versions/storage)

versions-smoke:
	.cache/venv/bin/python tests/suites/versions/run.py --logbus $(QUICK) --smoke

test-sql: setup release ## Compare SQL results with DuckDB's, kill continuous queries, and run a join on Flink
	tests/suites/sql/setup
	tests/suites/sql/flights.py --logbus $(RELEASE)
	tests/suites/sql/flights.py --logbus $(RELEASE) --kafka
	tests/suites/sql/messy.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/sql/exactly_once.py --logbus $(RELEASE)
	.cache/venv/bin/python tests/suites/sql/exactly_once.py --logbus $(RELEASE) --kafka
	tests/suites/sql/flink-setup
	tests/suites/sql/flink.py --logbus $(RELEASE)

test-ktls: setup release ## Test kernel TLS on three Debian kernels under QEMU (KTLS=trixie for one)
	tests/suites/ktls/run $(RELEASE) $(KTLS)

# Its own directory, because the build would replace the binary that the other tests run.
test-portable: export RUST_TEST_THREADS ?= $(shell expr $$(nproc) + 2)
test-portable: setup ## Run the Rust tests on Linux with the code for macOS (PORTABLE="--test it bench" for less)
	cargo clippy --profile quick --target-dir $(TARGET)/portable -p logbus-platform --features portable --all-targets -- -D warnings
	cargo test --profile quick --target-dir $(TARGET)/portable --features portable $(PORTABLE)

cross-check: ## Compile for macOS and Linux on ARM, without linking (CROSS=aarch64-apple-darwin for one)
	scripts/cross-check $(or $(CROSS),aarch64-apple-darwin aarch64-unknown-linux-gnu)

screenshots: setup release ## Update the screenshots in docs/images (17 minutes)
	LOGBUS_BIN=$(RELEASE) node tests/console/screenshots.js

parity-stored:
	tests/suites/parity/compare.py --logbus $(QUICK) --stored tests/data/golden/parity

# The tests' profile, so that build scripts and macros are compiled only once.
lint: ## Check formatting, and run clippy and the shell, Python and JavaScript linters
	cargo fmt --check
	scripts/lint
	cargo clippy --profile quick --all-targets -- -D warnings

check: export CARGO_INCREMENTAL = 1
check: lint ## Run the linters and unit tests incrementally, for use while you work
	cargo test --profile quick --lib

unit: ## Run the tests that need no installed tools and start no process
	cargo test --profile quick --lib
	cargo test --profile quick --test it house

soak: setup ## Run the tests ten times under CPU load, as root (hours; SOAK="--runs 2" for less)
	scripts/soak.py $(SOAK)

flights: setup release ## Send all 336,776 flight records through every client
	LOGBUS_BIN=$(RELEASE) LOGBUS_FLIGHTS=336776 cargo test --profile quick --test it -- --include-ignored clients::

parity: setup release ## Compare the Kafka-named tools with Kafka's, on one and three nodes (PARITY="--only kafka-topics")
	tests/suites/parity/compare.py --jars .cache/kafka-libs --logbus $(RELEASE) $(PARITY)
	tests/suites/parity/compare.py --jars .cache/kafka-libs --logbus $(RELEASE) --nodes 3 $(PARITY)

parity-record: setup test-build ## Record the output of Kafka's tools, which make test compares with ours
	mkdir -p tests/data/golden/parity
	tests/suites/parity/compare.py --jars .cache/kafka-libs --logbus $(QUICK) --on logbus --record tests/data/golden/parity $(PARITY)

runbooks: setup ## Run every runbook on a broken cluster and on a healthy one
	cargo test --profile quick --test it -- --include-ignored runbooks

contract: setup release ## Test the REST API against its OpenAPI document for ten minutes (CONTRACT="60 --seed 7" for less)
	tests/suites/contract/run $(RELEASE) $(CONTRACT)

sim: release ## Simulate a million faults: 1,000 seeds of 1,000 steps (SIM="--seed 7" for other seeds)
	$(RELEASE) sim --seeds 1000 --steps 1000 $(SIM)

chaos: setup release ## Inject faults into three brokers under load, as root; SEED=… MINUTES=… repeat a run
	tests/suites/chaos/run.py --logbus $(RELEASE) --minutes $(or $(MINUTES),5) $(if $(SEED),--seed $(SEED)) $(CHAOS)

chaos-xfs: setup release ## Inject each kind of fault once on XFS, as root; installs xfsprogs
	scripts/setup/test-env xfs
	tests/suites/chaos/run.py --logbus $(RELEASE) --file-system xfs --minutes $(or $(MINUTES),1) $(if $(SEED),--seed $(SEED)) $(CHAOS)

histories: setup release ## Play 50 histories of an operator's steps, as root (HISTORIES=5 SEED=… for others)
	tests/suites/chaos/history.py --logbus $(RELEASE) --histories $(or $(HISTORIES),50) --seed $(or $(SEED),1) --jobs $$(nproc)

nightly: ## Run the benchmark smoke test, and five minutes of chaos with a new seed
	$(MAKE) bench-smoke
	$(MAKE) chaos MINUTES=5

bench: setup release ## Benchmark logbus and Apache Kafka (hours; BENCH="--rows start,produce-1k" for less)
	@scripts/setup/bench-env
	bench/pairs.py kafka $(RELEASE) $(BENCH)

bench-row: setup release ## Benchmark one workload against Apache Kafka: ROW=produce-1k
	@scripts/setup/bench-env
	bench/pairs.py kafka $(TARGET)/release/logbus --rows $(or $(ROW),produce-1k)

bench-smoke: ## Check instruction counts and ratios to the null broker (a minute, after an optimized build)
	bench/smoke.py

bench-baseline: ## Update the instruction counts; explain the change in the commit
	bench/instructions.py --rewrite

golden: ## Regenerate the committed generated files; review the diff before you commit
	UPDATE_GOLDEN=1 INSTA_UPDATE=always cargo test --profile quick

dist: release ## Write a release archive and its checksum to target/dist
	scripts/release/dist $(RELEASE) $(TARGET)/dist

package: release ## Build the Debian packages in target/package
	scripts/release/package $(TARGET)/release/logbus $(TARGET)/package

package-test: package ## Test the packages on a fresh Debian system, as root (needs lintian and debootstrap)
	scripts/release/test-package $(TARGET)/package

container-test: setup release ## Test the image with Compose files and the steps of Testcontainers, as root (needs buildah, debootstrap and Compose)
	tests/suites/containers/build-image $(RELEASE)
	tests/suites/containers/compose.py --logbus $(RELEASE) packaging/compose/single-node.yaml
	tests/suites/containers/compose.py --logbus $(RELEASE) packaging/compose/three-nodes.yaml
	.cache/venv/bin/python tests/suites/containers/conventions.py

deny: ## Check the licences, advisories and sources of dependencies (needs cargo-deny)
	cargo deny check

setup: ## Install kcat, the Python clients, Apache Kafka's jars and the other test tools
	@scripts/setup/test-env
