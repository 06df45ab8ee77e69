# The fault campaign: tests/faults/README.md says what it does. Included by the Makefile.
#
#     make faults SECONDS=600 SEED=7 DATABASE=postgres OPTIONS='--exactly-once --timeout 30'
#     make faults-operator SECONDS=600 SEED=7 OPTIONS='--nodes 2 --events full-disk'

SECONDS ?= 60
SEED ?= 1
# All unless set.
DATABASE ?=

.PHONY: faults faults-quick faults-clients faults-operator faults-liveness faults-replicas bench-cluster faults-judge

faults: faults-clients
	for database in $(or $(DATABASE),dqlite postgres picodata-tables); do \
		python3 tests/faults/run.py $$database --seconds $(SECONDS) --seed $(SEED) $(OPTIONS) || exit 1; \
	done

faults-operator: faults-judge
	$(DEBUG_BUILD)
	python3 tests/faults/operations/campaign.py --seconds $(SECONDS) --seed $(SEED) $(OPTIONS)

LIVENESS := QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so PYTHONPATH=bindings/python/src:bindings/testing:tests/faults python3 tests/faults/liveness

REPLICAS := QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so PYTHONPATH=bindings/python/src:bindings/testing:tests/faults:tests/faults/operations \
	python3 tests/faults/replicas

faults-replicas: faults-judge
	$(DEBUG_BUILD)
	$(REPLICAS)/run.py --seconds $(SECONDS) --seed $(SEED) --machines 1
	$(REPLICAS)/run.py --seconds $(SECONDS) --seed $(SEED)
	$(REPLICAS)/watches.py --seconds $(SECONDS) --seed $(SEED)

faults-liveness:
	@scripts/install-deps.sh faults
	$(DEBUG_BUILD)
	$(LIVENESS)/crossings.py --seed $(SEED) $(OPTIONS)

bench-cluster: MEASURE ?= megabytes 2000
bench-cluster: build
	@scripts/install-deps.sh faults
	QUORATE_PROGRAM=$(CURDIR)/target/$(CARGO_PROFILE)/quorate $(subst /debug/,/$(CARGO_PROFILE)/,$(LIVENESS))/figures.py $(MEASURE)

# Short runs, where this user may make a network. They mostly wait, so two run at a time.
QUICK_FAULTS := dqlite postgres 'dqlite --exactly-once' picodata-tables 'postgres --multiplexing' 'dqlite --multiplexing'
# Clusters of one, two and three nodes.
QUICK_OPERATOR = --seed 10 --runs 3 --events leader-behind-reject,flipped-bit,cut-amid-commits
faults-quick: faults-judge
	python3 -m unittest discover --start-directory tests/faults
	python3 -m unittest discover --start-directory tests/faults/operations
	@if unshare --net --mount ip link add one type veth peer name other 2>/dev/null; then \
		$(MAKE) --no-print-directory faults-clients && \
		printf '%s\n' $(QUICK_FAULTS) | xargs -L 1 -P 2 python3 tests/faults/run.py --seconds 10 && \
		python3 tests/faults/operations/campaign.py $(QUICK_OPERATOR); \
	else \
		scripts/not-run.sh "the fault campaign" "it needs root for a network of its own"; \
	fi

faults-clients: $(DEBUG_LIBRARY)/quorate.pc
	@scripts/install-deps.sh faults
	$(DEBUG_BUILD) --example faults_client
	@mkdir -p target/faults
	$(CC) -std=c23 -O1 -g -Wall -Wextra -Werror -Iinclude tests/faults/client.c -Ltarget/debug -lquorate -o target/faults/c
	cd tests/faults/go && $(WITH_DEBUG_LIBRARY) go build -o ../../../target/faults/go .

faults-judge:
	@scripts/install-deps.sh faults
	cd tests/faults/operations/porcupine && go build -o ../../../../target/faults/porcupine .
