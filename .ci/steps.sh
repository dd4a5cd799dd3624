# shellcheck shell=bash
# Runs the steps of .ci/run and .ci/release. A step is a function named step_NAME, with "_" for each "-".
# The script lists its steps in the array "steps", and calls select_steps, prepare, and then in_order or two_at_a_time.

# Compiling dominates on a new machine. -trimpath lets all clones and earlier releases share the build cache. The other
# flags skip the debug information, most of the toolchain's garbage collection, and the vet that the lint step runs.
export GOFLAGS="${GOFLAGS:-} -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400' -vet=off"
export CGO_ENABLED=0 GOTEST=$PWD/.ci/gotest MAKEFLAGS=--silent

steps=()
selected=()
results=$PWD/bin/ci

# select_steps [--list | STEP...] reads the script's arguments. Without any, it selects all steps.
select_steps() {
  if [[ ${1:-} == --list ]]; then
    printf '%s\n' "${steps[@]}"
    exit
  fi
  local name
  for name; do
    if [[ " ${steps[*]} " != *" $name "* ]]; then
      echo "$0: unknown step \"$name\"; the steps are: ${steps[*]}" >&2
      exit 2
    fi
  done
  selected=("${@:-${steps[@]}}")
}

is_selected() { [[ " ${selected[*]} " == *" $1 "* ]]; }

# prepare installs what the tests need and builds the server. No step can run if that fails.
prepare() {
  mkdir -p "$(dirname "$results")"
  results=$(mktemp -d "$results-XXXXXX")
  trap report EXIT
  run_step install
  run_step build
  [[ ! -e $results/failed ]] || exit 1
}

step_build() {
  go build -C tools -o ../bin/ gotest.tools/gotestsum ./testaudit
  make build
}

# require TEST... makes the step fail unless these tests pass, so that a -run pattern cannot lose one unnoticed.
require() { required+=("$@"); }

# allow_skips is for a step that repeats a part of another step's tests.
allow_skips() { skips_allowed=true; }

audited() { # step
  local required=() skips_allowed=false
  "step_${1//-/_}"
  if ((${#required[@]})) || compgen -G "$STEP_DIR/*.json" >/dev/null; then
    bin/testaudit -optional .ci/optional-tests -require "${required[*]}" -allow-skips=$skips_allowed "$STEP_DIR"/*.json
  fi
}

# run_step NAME records the result and the times of a step. A failure does not stop the script.
run_step() {
  local -x STEP_DIR=$results/$1
  local verdict=ok TIMEFORMAT='%0R %0U %0S' elapsed user system
  mkdir "$STEP_DIR"
  echo "=== $1"
  # The step is a background job because "set -e" has no effect on the left of "||".
  audited "$1" &
  { time wait $!; } 2>"$STEP_DIR/time" || verdict=FAILED
  read -r elapsed user system < <(tail -n 1 "$STEP_DIR/time")
  printf '%6d s %6d s  %-6s  %s\n' "$elapsed" $((user + system)) $verdict "$1" >>"$results/table"
  if [[ $verdict == FAILED ]]; then
    echo "=== $1 FAILED"
    touch "$results/failed"
  fi
}

in_order() { # step...
  local name
  for name; do
    if is_selected "$name"; then run_step "$name"; fi
  done
}

# two_at_a_time STEP... starts the steps in order, and prints the output of each one when it ends.
two_at_a_time() {
  local name running=0
  for name; do
    is_selected "$name" || continue
    if ((running == 2)); then
      wait -n
      running=1
    fi
    {
      run_step "$name" >"$results/$name.log" 2>&1
      cat "$results/$name.log"
    } &
    running=$((running + 1))
  done
  wait
}

report() {
  local status=$? name
  for name in "${selected[@]}"; do
    [[ -d $results/$name ]] || printf '%19s%-6s  %s\n' '' 'NOT RUN' "$name" | tee -a "$results/failed" >>"$results/table"
  done
  if compgen -G "$results/*/*.json" >/dev/null; then
    echo "=== slowest packages"
    bin/testaudit -slowest 10 "$results"/*/*.json || true
  fi
  echo "=== $SECONDS s in total on $(nproc) cores; the test events are in ${results#"$PWD"/}"
  printf '%8s %8s  %-6s  %s\n' elapsed CPU result step
  cat "$results/table"
  [[ ! -e $results/failed ]] || status=1
  exit "$status"
}
