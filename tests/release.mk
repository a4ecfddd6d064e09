# The suites and benchmarks that take too long for each change. The Makefile includes this file, so run them from the
# top folder, such as `make cluster`.

# `make release-check` runs these.
RELEASE_CHECKS = demo cluster race-all exim postgres prometheus oauth partitions truth-table timing resolvers turns stages filters imap-proxy postgrey powershell packaging vulnerabilities browser crash powercut soak search fuzz planted sim

.PHONY: $(RELEASE_CHECKS) healthy-month bench bench-idle bench-healthy bench-busy bench-parts bench-crowd bench-mesh bench-real mutants examples

# These tests on real servers belong to the suites below, and `make integration` leaves them out.
EXIM = TestOutcomesExim
POSTGRES = TestHistoryInPostgres|TestBehindPgBouncer|TestEachDumpCarriesOver|TestDatabaseAway|TestMovingToPostgresKeepsTheFigures|TestTwoMonitorsInOneDatabase
PROMETHEUS = TestPromtool|TestDashboardsAndAlerts|TestPushToVictoriaMetrics|TestRealAlertmanager
OAUTH = TestRealOAuth
PARTITIONS = TestPartitions|TestBehindAProxy
TRUTH_TABLE = TestTruthTable|TestOurOwnEnds|TestDovecotRestartsDuringAnOutage|TestSlowBounces
TIMING = TestDefaultTiming|TestATenthBounces|TestAClosedAlertReturns|TestAPagerIsReplaced|TestAMailAlertLeavesByAWayThatWorks|TestAStopEasesIntoALoss|TestAStopCostsFewFollowUps
RESOLVERS = TestSilentResolvers
TURNS = TestThirtyDomains
FILTERS = TestSpamFilters|TestRspamdGreylistsOurPDF
POSTGREY = TestPostgreyOnTheFirstDay
IMAP_PROXY = TestADeadServerBehindPerdition
PACKAGING = TestUpgradeFromTheLastRelease|TestAnsible|TestTheRecipeForApprise|TestOneMailboxAndOneRelay|TestUpkeepWithRPM|TestImage|TestPackagesAreReproducible|TestLintian
RELEASE_TESTS = $(EXIM)|$(POSTGRES)|$(PROMETHEUS)|$(OAUTH)|$(PARTITIONS)|$(TRUTH_TABLE)|$(TIMING)|$(RESOLVERS)|$(TURNS)|$(FILTERS)|$(IMAP_PROXY)|$(POSTGREY)|$(PACKAGING)|TestSoak|TestCrowd

# Only a test that hangs may reach this limit. The clusters need an hour of CPU, and a busy machine takes much longer.
HANG = 3h
cluster: ## play outages and attacks on whole clusters in virtual time, of which make test plays a few, and count false alerts; needs only Go
	$(GO) test -timeout $(HANG) ./tests/cluster ./cmd ./demo ./tests/sim/examples
	$(GO) test -timeout $(HANG) -run TestOnGraph ./tests/outcomes

healthy-month: ## count the false alerts of 30 healthy days on one host, through the daemon (up to an hour)
	$(GO) test -count=1 -timeout $(HANG) -v -run '^TestAHealthyMonthOnOneHost$$' ./tests/cluster -healthy-days 30 -seed $(or $(SEED),1)

# The tests that play whole clusters or simulations have the build tag !race, and are left out.
race-all: ## run all unit tests under the race detector, with more cases of each property
	CGO_ENABLED=1 $(GO) test -race -vet=off -timeout $(HANG) ./...

exim: integration-install ## test each outcome of a test message on Exim and Courier (unpacks them into /opt/exim-courier)
	PROVIDER_SERVERS=exim-courier $(LAB)/provider.sh install
	$(REAL) -run '^($(EXIM))$$'

postgres: integration-install ## keep the history in PostgreSQL, also behind PgBouncer and from each release's dump, and kill that during an outage
	$(LAB)/install.sh postgresql pgbouncer
	$(REAL) -run '^($(POSTGRES))$$'

prometheus: integration-install ## check the dashboards and alert rules in Prometheus, push to VictoriaMetrics, and send alerts through Alertmanager
	$(LAB)/install.sh prometheus prometheus-alertmanager victoria-metrics
	$(GO) test -count=1 -timeout 60m -run '^TestGrafana' ./tests/cluster -prometheus
	$(REAL) -run '^($(PROMETHEUS))$$'

oauth: integration-install ## sign in at a real OpenID Connect server whose refresh tokens work once, and use them at Dovecot (installs Node.js and oidc-provider)
	command -v npm >/dev/null || $(LAB)/install.sh nodejs npm
	cd $(LAB)/oidc && npm ci --ignore-scripts --no-audit --no-fund
	$(REAL) -run '^($(OAUTH))$$'

partitions: integration-install ## cut five regions apart in six ways, around an outage; and put a region behind a proxy (installs tinyproxy)
	$(LAB)/install.sh tinyproxy-bin
	$(REAL) -run '^($(PARTITIONS))$$'

truth-table: LABS = 12
truth-table: integration-install ## break each provider on a domain's path on real servers, and check who is named; make integration plays three more such faults
	$(REAL) -run '^($(TRUTH_TABLE))$$'

timing: integration-install ## play a held queue, a tenth bounced, an alert that the pager closes, a replaced pager, an alert by mail and faults of the hosts on real servers, with default settings (up to three hours)
	$(REAL) -timeout 4h -run '^($(TIMING))$$'

resolvers: integration-install ## set up three hosts whose first two resolvers are silent, and play an outage (about a quarter of an hour)
	$(REAL) -run '^($(RESOLVERS))$$'

turns: integration-install ## let 100 domains take turns in virtual time, and 30 on real servers
	$(GO) test -timeout $(HANG) ./tests/cluster -run TestDomainsTakeTurns -customers 100
	$(GO) test -timeout $(HANG) ./tests/scenario -run TestDomainsRecoverOverAnHour -domains 100
	$(REAL) -run '^($(TURNS))$$'

stages: ## measure outages that hit some of 24 or 100 domains, and are repaired in stages (half an hour of CPU); needs only Go
	$(GO) test -timeout $(HANG) -v ./tests/scenario -run TestStages -stages

filters: integration-install ## score test messages with Rspamd and SpamAssassin, check their PDF, and let Rspamd greylist it (installs both, Redis and qpdf)
	$(LAB)/install.sh rspamd redis-server spamassassin qpdf
	$(REAL) -run '^($(FILTERS))$$'

imap-proxy: integration-install ## stop Dovecot behind an IMAP proxy (installs perdition)
	$(LAB)/install.sh perdition
	$(REAL) -run '^($(IMAP_PROXY))$$'

postgrey: integration-install ## start a monitor behind a gateway that greylists each message of the relay (installs postgrey; about half an hour)
	$(LAB)/install.sh postgrey
	$(REAL) -timeout 2h -run '^($(POSTGREY))$$'

# Debian has no PowerShell.
PWSH_VERSION = 7.6.6
PWSH_DIR ?= $(HOME)/.cache/mailquorum/powershell-$(PWSH_VERSION)
powershell: export PATH := $(PATH):$(PWSH_DIR)/bin
powershell: ## run the script for Microsoft 365 against stubs (needs pwsh in PATH, or micromamba to install it from conda-forge)
	@command -v pwsh micromamba >/dev/null || { echo 'Install PowerShell 7 (https://aka.ms/powershell) or micromamba, and put it in PATH.'; exit 1; }
	command -v pwsh >/dev/null || micromamba create -q -y -p $(PWSH_DIR) -c conda-forge powershell=$(PWSH_VERSION)
	$(GO) test -tags integration -vet=off -count=1 -run '^TestPowerShell' ./setup

packaging: LABS = 16
packaging: integration-install ## upgrade from the last release during an outage; run the Ansible playbook, three regions that receive mail, the recipe for Apprise, the rpm, the image, lintian and actionlint, and build the packages twice
	$(LAB)/install.sh ansible-core lintian umoci
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml
	$(REAL) -run '^($(PACKAGING))$$'

vulnerabilities: ## check the packages' program with govulncheck
	deploy/package/scan.sh

browser: ## use the status pages in Chromium, also through nginx, and print the reports (Debian and root: installs both, Node.js and playwright-core); SCREENSHOTS=1 rewrites their pictures in docs/images
	tests/cluster/browser/install.sh
	$(GO) test -tags integration -count=1 -timeout 60m -v -run '^TestBrowser' ./tests/cluster $(if $(SCREENSHOTS),-screenshots $(CURDIR)/docs/images)
	$(GO) test -tags integration -count=1 -timeout 60m -v -run '^TestBrowser' ./coordinator/report

SOAK ?= 30m
soak: integration-install ## kill nodes for SOAK (30m) while test messages flow
	$(GO) test -tags integration -count=1 -timeout 0 -v -run '^TestSoak$$' ./tests/integration/ -soak $(SOAK)

KILLS ?= 500
crash: ## kill nodes KILLS (500) times, mostly during journal writes, and check their databases; SEED=N repeats a run
	$(GO) test -count=1 -timeout 0 -v -run '^TestKill$$' ./tests/crash -kills $(KILLS) -seed $(or $(SEED),0)

CUTS ?= 1000
powercut: ## check the journals after CUTS (1000) simulated power cuts, and fill the nodes' disks (Linux and root, for mounts); SEED=N repeats a run
	$(GO) test -count=1 -timeout 0 -v -run '^(TestPowerCut|TestFullDisk)$$' ./tests/crash -cuts $(CUTS) -seed $(or $(SEED),0) -full

DOMAINS ?= 500
HEALTHY ?= 15m
COSTS = $(GO) test -run '^$$' -timeout 0 -benchtime 1x ./tests/integration -domains $(DOMAINS) -span $(HEALTHY) -bench
# The healthy hosts mostly wait, so the other benchmarks run meanwhile.
bench: ## print what monitors of up to DOMAINS (500) cost, as in docs/measurements.md, with HEALTHY (15m) hosts beside those of the last release (Linux, and root to count writes; about 40 minutes and 5 GB of disk)
	$(MAKE) -j3 --output-sync --no-print-directory bench-idle bench-healthy bench-busy

bench-idle:
	$(COSTS) '^BenchmarkAgedHosts$$/^hosts=1'

bench-healthy:
	$(COSTS) '^BenchmarkAgedHosts$$/^hosts=3'

bench-busy:
	$(GO) test -count=1 -v -run '^TestCostOfPruning$$' ./coordinator/records/history -domains $$(($(DOMAINS) < 100 ? $(DOMAINS) : 100))
	$(COSTS) '^Benchmark(HostWithAYear|PeakMemory)$$'

bench-parts: ## print the cost of 100 domains in virtual time, and time each part (an hour)
	$(GO) test -count=1 -timeout 0 -v -run '^TestCost$$' ./tests/cluster -cost 100
	$(GO) test -count=1 -timeout 0 -v -run '^TestCostOfPages$$' ./tests/cluster -cost 100
	$(GO) test -count=1 -timeout 0 -v -run '^TestCostOfMetrics$$' ./tests/cluster -cost 100
	$(GO) test -run '^$$' -timeout 0 -bench . -benchmem -skip '^Benchmark(AgedHosts|HostWithAYear|PeakMemory)$$' ./...

NODES ?= 10
ROUTES ?= 10,100
LOSS ?= 0,20
SPAN ?= 10s
bench-mesh: ## measure the speed and cost of spreading reports among NODES with ROUTES and LOSS (%), into docs/measurements.md
	$(GO) test -run TestScale -timeout 0 -v ./internal/cluster/mesh/ -mesh.doc $(CURDIR)/docs/measurements.md -mesh.nodes $(NODES) -mesh.routes $(ROUTES) -mesh.loss $(LOSS) -mesh.span $(SPAN)
	$(GO) test -run TestViews -timeout 0 -v ./internal/cluster/mesh/ -mesh.doc $(CURDIR)/docs/measurements.md -mesh.views $(NODES) -mesh.watch 10m

VIEWERS ?= 5000
bench-crowd: integration-install ## have VIEWERS (5000) watch the public view through nginx, and 20 the status page, while an outage is alerted (Debian and root)
	$(LAB)/install.sh nginx-light
	$(REAL) -run '^TestCrowd$$' -viewers $(VIEWERS)

bench-real: integration-install ## run benchmarks on real servers, including the measurement error (Debian and root)
	$(GO) test -tags integration -run '^$$' -bench Real ./tests/integration/
	@export PROVIDER_DIR=$${PROVIDER_DIR:-/tmp/mailquorum-bench} PROVIDER_SCRIPT=$(CURDIR)/tests/integration/provider.sh; \
	  trap '$$PROVIDER_SCRIPT wipe' EXIT; $$PROVIDER_SCRIPT start && eval "$$($$PROVIDER_SCRIPT env)" && \
	  $(GO) test -run '^$$' -bench 'Beside|Error' -benchtime 3x -timeout 30m ./agent/

FUZZTIME ?= 30s
fuzz: ## run each fuzz target for FUZZTIME
	@set -e; for p in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -list '^Fuzz' $$p | grep ^Fuzz || true); do \
	    echo "== $$p $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 5x $$p; \
	  done; done

CHECKS ?= 3000
TALES ?= 20
DAYS ?= 20
LONG_DAYS ?= 300
search: ## run each property test with CHECKS (3000) new random cases, and each story and each search on whole clusters with TALES (20) seeds, or DAYS (20) for whole days and LONG_DAYS (300) in the simulator, from SEED (1) (up to three hours of CPU)
	$(GO) test -count=1 -timeout 0 ./tests/cluster -run '^TestSearch' -searches $(TALES) -days $(DAYS) -seed $(or $(SEED),1)
	$(GO) test -count=1 -timeout 0 ./tests/sim -run '^TestSearchPromises$$' -days $(LONG_DAYS) -seed $(or $(SEED),1)
	$(GO) test -count=1 -timeout 0 ./tests/scenario -run '^TestStories$$' -plays $(TALES) -seed $(or $(SEED),1)
	RAPID_SEED=0 RAPID_CHECKS=$(CHECKS) $(GO) test -count=1 -timeout 0 $$(grep -rl --include='*_test.go' pgregory.net/rapid . | xargs -n1 dirname | sort -u)

planted: ## plant serious bugs one at a time, and check that the tests catch each
	$(GO) run ./tests/planted

MUTANTS ?= 50
DECISION = $(addprefix ./internal/decision/,quorum verdict blame excuse) ./coordinator/incident ./coordinator/records/downtime
mutants: ## plant MUTANTS (50) random bugs in each package of the decision, and print how many its own tests catch; SEED=N draws others
	RAPID_CHECKS=30 RAPID_SHRINKTIME=1ms $(GO) run ./tests/planted -mutants $(MUTANTS) -seed $(or $(SEED),1) $(DECISION)

SIM ?= -days 730 -trials 200
sim: ## measure the decision in the simulator, and write docs/decision.md (several hours of CPU; SIM='-trials 20 -days 30' is quicker)
	$(GO) run ./tests/sim/decision $(SIM) > docs/decision.md.new
	mv docs/decision.md.new docs/decision.md

examples: ## write the reports of docs/examples (seconds)
	$(GO) run ./tests/sim/examples
