PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin

# The tests start hundreds of interpreters. Without cached bytecode, each would compile the whole package.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: install demo check check-long check-audit check-published-bugs check-sanitizers docs site lint types test clean

install: $(VENV)/installed $(VENV)/used

# Install with uv, which is about five times as fast as pip. Fall back to pip if the index lacks uv, or if
# only pip is configured for the index. Bytecode is compiled on first import.
define install-package
	test -x $(BIN)/python || $(PYTHON) -m venv --without-pip $(VENV)
	{ command -v uv || $(PYTHON) -m pip --python $(BIN)/python install --no-compile --only-binary=:all: uv; } >/dev/null 2>&1 && \
		PATH="$$PATH:$(CURDIR)/$(BIN)" uv pip install --quiet --python $(BIN)/python pip -e '$(1)' || { \
		{ test -x $(BIN)/pip || $(PYTHON) -m venv $(VENV); } && \
		$(BIN)/python -m pip install --quiet --upgrade pip && \
		$(BIN)/python -m pip install --quiet --no-compile -e '$(1)'; }
	touch $@
endef

# The runtime dependencies, which are enough for `make demo`.
$(VENV)/ready: pyproject.toml
	$(call install-package,.)

$(VENV)/installed: $(VENV)/ready
	$(call install-package,.[dev])

# Two short runs cache the bytecode, for shells and images that set PYTHONDONTWRITEBYTECODE.
$(VENV)/used: $(VENV)/installed
	for of in "broker --workload eos" "quorum --workload register"; do \
		$(BIN)/chaos test --system $$of --time-limit 1 --nemesis none --out $@ >/dev/null || true; done
	touch $@

# Compile the tests once instead of in every pytest worker. The test run reports any collection errors.
$(VENV)/compiled: $(VENV)/installed
	$(BIN)/pytest -n 0 --collect-only >/dev/null || true
	touch $@

demo: $(VENV)/ready
	$(BIN)/chaos test --nemesis partition --workload eos

lint: $(VENV)/installed
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports

types: $(VENV)/installed
	MYPY_NUM_WORKERS=2 $(BIN)/mypy

test: $(VENV)/installed
	$(BIN)/pytest -n auto --dist worksteal

# Type checking, linting and compiling run in parallel, because none of them saturates two cores.
check: $(VENV)/installed
	$(MAKE) --no-print-directory --jobs=2 types lint $(VENV)/compiled
	$(MAKE) --no-print-directory test

check-long: $(VENV)/installed
	$(BIN)/pytest -n 2 -m "(real or long) and not campaign"

# Audit the twelve sample configurations and their fixes, and compare four of them with Apache Kafka.
check-audit: $(VENV)/installed
	$(BIN)/pytest -m campaign tests/end_to_end/test_audit.py

# Reproduce every entry of docs/reference/published-bugs.md. Run it as root, for the disk faults.
check-published-bugs: $(VENV)/installed
	$(BIN)/chaos bugs --reproduce --out $${TMPDIR:-/tmp}/chaos-published-bugs

# The tests of the C code under AddressSanitizer and UndefinedBehaviorSanitizer. Requires GCC on Linux.
# Any report aborts pytest, and --capture=sys lets the report through. The libraries go to a temporary cache.
# PYTHONMALLOC=malloc exposes reads past the end of Python objects. Leak detection is off because CPython
# does not free everything at exit.
C_TESTS := tests/checkers/test_c_code.py tests/checkers/test_tables.py tests/checkers/test_translated_histories.py \
	tests/checkers/linearizable/test_by_values.py::test_values_of_a_stack_are_nested_in_c_as_in_python \
	tests/checkers/linearizable/test_by_values.py::test_a_deep_stack_is_judged \
	tests/checkers/linearizable/test_crashed_calls.py::test_c_and_python_answer_the_same \
	tests/checkers/linearizable/test_linearizable_kernels.py \
	$(patsubst %,tests/checkers/transactions/test_%.py,bulk first_order foreign_bulk loops one_order parser_mutations serial)

check-sanitizers: $(VENV)/installed
	cache=$$(mktemp -d) && trap 'rm -rf "$$cache"' EXIT && \
	XDG_CACHE_HOME="$$cache" CC=gcc CHAOS_KERNEL= CHAOS_TEST_SANITIZERS=1 \
	CHAOS_CFLAGS="-O1 -g -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all" \
	ASAN_OPTIONS=detect_leaks=0:abort_on_error=1:malloc_context_size=0:quarantine_size_mb=8 \
	UBSAN_OPTIONS=print_stacktrace=1:abort_on_error=1 \
	PYTHONMALLOC=malloc LD_PRELOAD="$$(gcc -print-file-name=libasan.so)" \
	$(BIN)/pytest -n 2 --dist worksteal --max-worker-restart 0 --capture=sys $(C_TESTS)

# Regenerate the reference pages from the code.
docs: $(VENV)/installed
	$(BIN)/python docs/reference/generate.py

# Build the manual as a website in site/. A broken link or anchor fails the build.
site: $(VENV)/installed
	$(BIN)/mkdocs build --strict

clean:
	rm -rf $(VENV) site .mypy_cache .ruff_cache .pytest_cache .hypothesis
