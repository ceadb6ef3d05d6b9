#!/usr/bin/env bash
# Runs the suites of real, unmodified clients against one gateway: pyzeebe, zeebe-node, Zeebe's own for Java and Go by
# gRPC; Camunda's own for Java, TypeScript and Python by REST. With TIDEMILL_CA, _USER and _PASSWORD they use TLS and a
# basic login.
#
#   TIDEMILL_GATEWAY=127.0.0.1:26500 TIDEMILL_REST=127.0.0.1:8080 tests/clients/run.sh [SUITE...]
#
# Suites: python node java go rest_python rest_node rest_java. `./test install/client-SUITE` installs a client.
#
# The gateway must be running. Prints "SUITE: N passed, N failed, N skipped" per suite, and exits with 1 if a test failed.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tools=$(realpath -m "${CARGO_TARGET_DIR:-$here/../../target}")/tools
export TIDEMILL_GATEWAY=${TIDEMILL_GATEWAY:-127.0.0.1:26500}
export CAMUNDA_REST_ADDRESS=http://${TIDEMILL_REST:-127.0.0.1:8080}
if [ -n "${TIDEMILL_CA:-}" ]; then
  # A broker with TLS and a basic login: the variables that Camunda's clients have for them.
  export CAMUNDA_REST_ADDRESS=https://${TIDEMILL_REST:-127.0.0.1:8080} CAMUNDA_AUTH_STRATEGY=BASIC
  export CAMUNDA_BASIC_AUTH_USERNAME=${TIDEMILL_USER:-} CAMUNDA_BASIC_AUTH_PASSWORD=${TIDEMILL_PASSWORD:-}
  export CAMUNDA_CA_CERTIFICATE_PATH=$TIDEMILL_CA CAMUNDA_MTLS_CA_PATH=$TIDEMILL_CA
  export CAMUNDA_CUSTOM_ROOT_CERT_PATH=$TIDEMILL_CA NODE_EXTRA_CA_CERTS=$TIDEMILL_CA
fi
export ZEEBE_REST_ADDRESS=$CAMUNDA_REST_ADDRESS
export TIDEMILL_TEST_PROCESSES=$here/../processes
export PYTHONDONTWRITEBYTECODE=1
failed=0
suites="python node java go rest_python rest_node rest_java"
work=$(mktemp -d "${TMPDIR:-/tmp}/tidemill-clients-XXXXXX")
trap 'rm -rf "$work"' EXIT

# count FILE REGEX: the sum of the first numbers on the lines that match
count() { grep -oE "$2" "$1" | grep -oE '[0-9]+' | awk '{n += $1} END {print n + 0}'; }

# report SUITE EXIT_CODE LOG PASSED FAILED SKIPPED
report() {
  local code=$2 failures=$5
  if [ "$code" != 0 ] || [ "$failures" != 0 ] || [ "$4" = 0 ]; then
    failed=1
    [ "$failures" = 0 ] && failures=1
    cat "$3"
  fi
  echo "$1: $4 passed, $failures failed, $6 skipped"
}

pytest_suite() {
  local log=$work/$1.log code
  (cd "$here/$1" && "$tools/client-$1/bin/python" -m pytest -q -p no:cacheprovider) >"$log" 2>&1
  code=$?
  report "$1" $code "$log" "$(count "$log" '[0-9]+ passed')" "$(count "$log" '[0-9]+ (failed|error)')" \
    "$(count "$log" '[0-9]+ skipped')"
}
run_python() { pytest_suite python; }
run_rest_python() { pytest_suite rest_python; }

node_suite() {
  local log=$work/$1.log code
  NODE_PATH=$tools/client-$1/node_modules timeout 900 \
    node --test --test-force-exit --test-reporter=tap "$here/$1"/*.test.js >"$log" 2>&1
  code=$?
  report "$1" $code "$log" "$(count "$log" '^# pass [0-9]+')" "$(count "$log" '^# fail [0-9]+')" \
    "$(count "$log" '^# skipped [0-9]+')"
}
run_node() { node_suite node; }
run_rest_node() { node_suite rest_node; }

maven() {
  local suite=$1; shift
  (cd "$here/$suite" && JAVA_TOOL_OPTIONS="${JAVA_TOOL_OPTIONS:-} -XX:TieredStopAtLevel=1" \
    mvn -B -ntp -Dstyle.color=never -Doutput.folder="$work/classes_$suite" "$@")
}
java_suite() {
  local log=$work/$1.log code totals run broken skipped
  maven "$1" test >"$log" 2>&1
  code=$?
  # the last line with totals is Maven's own sum over all classes
  totals=$(grep -E 'Tests run: [0-9]+, Failures: [0-9]+, Errors: [0-9]+, Skipped: [0-9]+' "$log" | tail -1)
  run=$(grep -oE 'Tests run: [0-9]+' <<<"$totals" | grep -oE '[0-9]+')
  broken=$(grep -oE '(Failures|Errors): [0-9]+' <<<"$totals" | grep -oE '[0-9]+' \
    | awk '{n += $1} END {print n + 0}')
  skipped=$(grep -oE 'Skipped: [0-9]+' <<<"$totals" | grep -oE '[0-9]+')
  report "$1" $code "$log" $((${run:-0} - ${broken:-0} - ${skipped:-0})) "${broken:-0}" "${skipped:-0}"
}
run_java() { java_suite java; }
run_rest_java() { java_suite rest_java; }

run_go() {
  local log=$work/go.log code
  # zbctl does not support basic authentication.
  (cd "$here/go" && ZBCTL=$tools/client-go/bin/zbctl go test -trimpath -count=1 -timeout 900s ${TIDEMILL_CA:+-skip TestZbctl} -v .) >"$log" 2>&1
  code=$?
  report go $code "$log" "$(grep -c '^--- PASS' "$log")" "$(grep -c '^--- FAIL' "$log")" \
    "$(grep -c '^--- SKIP' "$log")"
}

# shellcheck disable=SC2086
[ $# -gt 0 ] || set -- $suites
for suite in "$@"; do
  case " $suites " in
    *" $suite "*) ;;
    *) echo "unknown suite '$suite': expected one of $suites" >&2; exit 2 ;;
  esac
  [ -e "$tools/client-$suite" ] || { echo "error: run ./test install/client-$suite first" >&2; exit 2; }
  "run_$suite"
done
exit $failed
