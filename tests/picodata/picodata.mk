# The tests with a real Picodata, and its recordings. Included by the Makefile.
#
#     make test-picodata PICODATA=/usr/bin/picodata LAYOUTS=2x2 SECONDS=300
#     make picodata-campaign PICODATA=/usr/bin/picodata OPTIONS='--layouts arbiter --events kill,join'

# Replication factor 1, 2, and a synchronous 3; see bindings/testing/cluster.py. layouts.py starts two tiers.
LAYOUTS ?= 3 2x2 1x3s
WITH_PICODATA = QUORATE_PICODATA='$(PICODATA)'

.PHONY: test-picodata picodata-recordings picodata-languages picodata-campaign

# Goes on after a part has failed, since each takes minutes.
test-picodata:
	@test -x '$(PICODATA)' || { echo 'make test-picodata PICODATA=PATH needs the path of the program picodata' >&2; exit 2; }
	$(MAKE) --no-print-directory conformance-runners faults-clients python-check bindings-prefix
	@status=0; export $(WITH_PICODATA); \
	python3 tests/picodata/recordings/run.py --record || status=1; \
	python3 tests/picodata/recordings/run.py || status=1; \
	python3 tests/picodata/layouts.py || status=1; \
	python3 tests/picodata/with_cluster.py 2x2 python3 tests/picodata/generated.py || status=1; \
	python3 tests/picodata/with_cluster.py 2 $(PYTHON) tests/picodata/spellings.py || status=1; \
	python3 tests/picodata/with_cluster.py 2 python3 tests/picodata/amended.py || status=1; \
	python3 tests/picodata/large_table.py || status=1; \
	python3 tests/picodata/replaced_master.py || status=1; \
	python3 tests/picodata/outages.py || status=1; \
	python3 tests/conformance/run.py --database picodata || status=1; \
	for layout in $(LAYOUTS); do \
		echo "layout $$layout"; \
		python3 tests/picodata/with_cluster.py $$layout $(MAKE) --no-print-directory picodata-languages || status=1; \
		QUORATE_PICODATA_LAYOUT=$$layout python3 tests/faults/run.py picodata --seconds $(SECONDS) --seed $(SEED) || status=1; \
	done; \
	QUORATE_PICODATA_LAYOUT=1x3s python3 tests/faults/run.py picodata --seconds $(SECONDS) --seed $(SEED) --exactly-once || status=1; \
	QUORATE_PICODATA_LAYOUT=1x3s python3 tests/faults/run.py picodata --seconds $(SECONDS) --seed $(SEED) --linearizable || status=1; \
	exit $$status

# On the cluster that QUORATE_TEST_PICODATA names.
picodata-languages:
	@status=0; \
	cargo test --all-features --test picodata real_ -- --ignored --test-threads 1 || status=1; \
	(cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -k 'picodata_dialect or picodata_operands or real_many_rows') || status=1; \
	(cd bindings/go/compat && $(WITH_LIBRARY) GOTOOLCHAIN=go1.27.5+auto go test -count=1 -run '^TestReal' ./...) || status=1; \
	exit $$status

picodata-recordings:
	$(DEBUG_BUILD)
	python3 tests/picodata/recordings/run.py

# As root. campaign/README.md says what it does.
picodata-campaign: debug-library
	@scripts/install-deps.sh faults
	cd tests/picodata/campaign/client && $(WITH_DEBUG_LIBRARY) go build -o '$(CURDIR)/target/picodata-campaign/client' .
	$(WITH_PICODATA) python3 tests/picodata/campaign/run.py $(OPTIONS)
