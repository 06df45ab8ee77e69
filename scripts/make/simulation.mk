# The driver in a simulated world: src/simulation says what that is. Included by the Makefile.
#
#     make simulation RUNS=100000 SEED=7 DATABASE=dqlite
#
# SEED is that of the fault campaign. DATABASE is dqlite or postgres; both unless set.

# For each database.
RUNS ?= 50000
# The parts of a run that are left in, as a failing one names them; all unless set.
KEEP ?=

.PHONY: simulation simulation-raft schedules schedules-quick

# The requests of a node under a seeded scheduler: tests/schedules/README.md.
schedules: SEEDS ?= 100000
schedules: engine
	tests/schedules/build.sh target/schedules
	target/schedules '$(SEED)' '$(SEEDS)'

schedules-quick: engine
	@$(MAKE) --no-print-directory --assume-old=engine schedules SEED=1 SEEDS=1000

# The raft of the engine: tests/raft/README.md.
simulation-raft: SEEDS ?= 10000
simulation-raft: engine
	@scripts/install-deps.sh simulation
	RAFT_SEED='$(SEED)' RAFT_SEEDS='$(SEEDS)' cargo test --all-features --lib consensus::simulation

# Many runs are worth the time that it takes to optimise the library, and one is not.
simulation:
	@scripts/install-deps.sh simulation
	SIMULATION_SEED='$(SEED)' SIMULATION_RUNS='$(RUNS)' SIMULATION_KEEP='$(KEEP)' cargo test --all-features --lib \
		$(if $(filter 1,$(RUNS)),,--config 'profile.dev.package.quorate.opt-level=1') \
		-- --exact --nocapture $(addprefix simulation::,$(or $(DATABASE),dqlite postgres))
