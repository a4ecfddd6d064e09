# mailquorum: `make help` lists the targets.
SHELL := /bin/bash
GO ?= go
# The system's libraries would be 1.5 MB more in memory.
export CGO_ENABLED ?= 0
# The packages are built with -trimpath. With the same flag, all targets share what they have compiled.
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS 2>/dev/null)) -trimpath
# Property tests use a fixed seed, so that results repeat; `make search` uses new seeds.
export RAPID_SEED ?= 1

.PHONY: help go-version build package demo test stories promises race lint integration integration-install release-check clean

LIST_TARGETS = awk -F':.*\#\# ' '/^[a-z-]+:.*\#\# / {printf "  %-16s %s\n", $$1, $$2}'
help:
	@echo 'For every day:'
	@$(LIST_TARGETS) Makefile
	@printf '\nThe longer suites and benchmarks, from tests/release.mk:\n'
	@$(LIST_TARGETS) tests/release.mk

# Go 1.21 and later fetch the version that go.mod names, unless they are told not to.
GO_WANTED = $(shell sed -n 's/^go //p' go.mod)
GO_FOUND = $(shell $(GO) env GOVERSION 2>/dev/null | sed -E 's/^[^0-9]*([0-9.]+).*/\1/')
go-version:
	@: $(if $(shell printf '%s\n' $(GO_WANTED) '$(GO_FOUND)' | sort -c -t. -k1,1n -k2,2n -k3,3n 2>&1),\
	  $(error mailquorum needs Go $(GO_WANTED) or newer$(if $(GO_FOUND), (this is $(GO_FOUND))): install it from https://go.dev/dl and put it first in PATH))

build: go-version ## build the binary, ./mailquorum, without symbols as in the package
	$(GO) build -ldflags -s -o mailquorum .

package: go-version ## build deb, rpm, apk and an OCI image for amd64 and arm64 into dist/ (Linux); ARCHES=amd64 FORMATS=deb builds one
	deploy/package/build.sh

demo: build ## show one failing region that is outvoted, and an outage of the gateway that sends an alert (40 s)
	$(GO) run ./demo -once

# make test leaves these to the gate, which empties the list. Quicker tests cover the same rules.
SLOW_STORIES = synaq-2019|ragged-for-hours|slow-then-down
SLOW = ^(TestTruthTable|TestAllRowsOfAReportHaveTheMonthOfTheFilesZone|TestTargets)$$|^TestStories$$/^($(SLOW_STORIES))$$

# Some tests wait, so more packages run than there are cores.
# make lint runs vet, and make race-all draws more cases of each property.
SHORT = GOGC=400 RAPID_CHECKS=30 $(GO) test -short -vet=off -p 4 -timeout 20m
test: go-version ## run all unit tests; needs only Go
	$(SHORT) -skip '$(SLOW)' $(if $(WITHOUT),$(filter-out $(WITHOUT:./%=mailquorum/%),$(shell $(GO) list ./...)),./...)

# The gate runs these here instead of in make test, which leaves out their longest tests.
STORIES = ./tests/scenario ./tests/sim
stories: ## play all stories of the decision with three seeds each, and a few trials of each of its targets; needs only Go
	$(GO) test -vet=off -timeout 60m $(STORIES)

# make stories checks the other promises, in the simulator.
ONE_HICCUP = ^TestAHiccupDuringAnOutageChangesNothing$$/alone/holds/second-imap-30s/midway
ONE_PACE = ^TestSlowProvidersChangeNothing$$/imap-alone/blocked/bounce-60s
ONE_EDIT = ^TestNoEditKeepsAnythingOpen$$/staged-2/remove-other-domain
promises: ## play a short day on a whole cluster for each of the promises 6, 7, 8 and 10, and trouble with a hiccup, slow bounces and an edit; needs only Go
	$(GO) test -vet=off -timeout 20m -run '^TestSavedDays$$/^promise-|$(ONE_HICCUP)|$(ONE_PACE)|$(ONE_EDIT)' ./tests/cluster

# The packages with the most goroutines. The gate runs their tests here instead of in make test, so one
# whose tests depend on the build tag race is left to make test.
CONCURRENT = ./agent ./coordinator ./coordinator/notify ./daemon ./internal/cluster/mesh ./internal/cluster/node ./probes/smtp
RACED = $(foreach p,$(CONCURRENT),$(if $(shell grep -l '^//go:build.*race' $p/*.go),,$p))
race: ## run the most concurrent packages, and an outage on three regions, under the race detector (needs a C compiler)
	CGO_ENABLED=1 $(SHORT) -race $(RACED)
	CGO_ENABLED=1 $(GO) vet -race $$(git grep -l '^//go:build.*race' -- '*.go' | xargs dirname | sort -u | sed 's|^|./|')
	CGO_ENABLED=1 $(GO) test -race -vet=off -v -run '^TestAnOutageHasNoRaces$$' ./tests/cluster

# The tag only adds files, so one pass sees all.
lint: ## run gofmt, go vet (also for macOS) and staticcheck
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi
	$(GO) vet -tags integration ./...
	GOOS=darwin $(GO) vet ./...
	$(GO) tool staticcheck -tags integration ./...

# The tests on real servers need Debian and root, and install the packages that they use. They mostly
# wait, so LABS of them run at once. A new one belongs to make integration, unless tests/release.mk names it.
LAB = tests/integration
LABS ?= 8
REAL = $(GO) test -tags integration -vet=off -count=1 -parallel $(LABS) -timeout 60m -v ./$(LAB)

integration-install:
	$(LAB)/internet.sh install
	$(LAB)/host.sh install

integration: integration-install ## play outages and kills on real servers, and the package on three hosts (Debian and root: installs Postfix, Dovecot, dnsmasq and nftables, and a small Debian into /var/cache/mailquorum-test)
	$(REAL) -skip '^($(RELEASE_TESTS))$$'

release-check: ## run all that the gate (.ci/run) leaves out, even after a failure (hours; Debian and root); each part is a target too
	$(MAKE) -j1 --keep-going $(RELEASE_CHECKS)

clean: ## remove the build output
	rm -rf mailquorum dist

include tests/release.mk
