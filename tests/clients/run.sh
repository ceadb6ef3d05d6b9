#!/usr/bin/env bash
# Runs the suites of real, unmodified clients against one gateway: pyzeebe, zeebe-node, Zeebe's own for Java and Go by
# gRPC; Camunda's own for Java, TypeScript and Python by REST. With TIDEMILL_CA, _USER and _PASSWORD they use TLS and a
# basic login.
#
#   TIDEMILL_GATEWAY=127.0.0.1:26500 TIDEMILL_REST=127.0.0.1:8080 tests/clients/run.sh [SUITE...]
#   tests/clients/run.sh install [SUITE...]      only fetches what they need; no gateway
#
# Suites: python node java go rest_python rest_node rest_java. `install` fetches an identity provider as well, for
# tests/broker/logins.py.
#
# The gateway must be running. Clients come from their registries into .cache/clients of this repository
# (Maven and Go: their usual local caches). Prints "SUITE: N passed, N failed, N skipped" per suite. Exit
# code 1 when a test failed, a client could not be installed, or, with CI=true, a tool is missing; without CI
# a missing tool only skips its suite.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=$(cd "$here/../.." && pwd)/.cache/clients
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
for suite in $suites provider; do mkdir -p "$cache/$suite"; done
work=$(mktemp -d "${TMPDIR:-/tmp}/tidemill-clients-XXXXXX")
trap 'rm -rf "$work"' EXIT

# missing SUITE TOOL...: true when a tool is absent, and says so
missing() {
  local suite=$1 tool; shift
  for tool in "$@"; do
    command -v "$tool" >/dev/null && continue
    echo "skipped: $suite ($tool is missing)"
    [ "${CI:-}" = true ] && failed=1
    return 0
  done
  return 1
}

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

# fetched SUITE WANTED: fetches the client unless the one that WANTED describes is there. Two runs at a time take turns.
# A registry may be away for a moment, so that it gets some more tries.
fetched() {
  local suite=$1 wanted=$2 kept=$cache/$1/installed pause
  (
    flock 9
    cmp -s "$wanted" "$kept" && exit 0
    for pause in 5 20 60 120 0; do
      "fetch_$suite" >>"$work/$suite.log" 2>&1 && cp "$wanted" "$kept" && exit 0
      sleep $pause
    done
    cat "$work/$suite.log"
    echo "$suite: 0 passed, 1 failed, 0 skipped (the client could not be installed)"
    exit 1
  ) 9>"$cache/$suite.lock" && return 0
  failed=1
  return 1
}

# pytest_suite SUITE: a folder of tests, with the virtual environment that its requirements made
fetch_venv() { python3 -m venv "$cache/$1/venv" && "$cache/$1/venv/bin/pip" -q install -r "$here/$1/requirements.txt"; }
pytest_suite() {
  local log=$work/$1.log code
  (cd "$here/$1" && "$cache/$1/venv/bin/python" -m pytest -q -p no:cacheprovider) >"$log" 2>&1
  code=$?
  report "$1" $code "$log" "$(count "$log" '[0-9]+ passed')" "$(count "$log" '[0-9]+ (failed|error)')" \
    "$(count "$log" '[0-9]+ skipped')"
}
wanted_python=$here/python/requirements.txt wanted_rest_python=$here/rest_python/requirements.txt
tools_python=python3 tools_rest_python=python3
fetch_python() { fetch_venv python; }
fetch_rest_python() { fetch_venv rest_python; }
run_python() { pytest_suite python; }
run_rest_python() { pytest_suite rest_python; }

fetch_packages() { cp "$here/$1/package.json" "$cache/$1/" && (cd "$cache/$1" && npm install --no-audit --no-fund); }
node_suite() {
  local log=$work/$1.log code
  NODE_PATH=$cache/$1/node_modules timeout 900 \
    node --test --test-force-exit --test-reporter=tap "$here/$1"/*.test.js >"$log" 2>&1
  code=$?
  report "$1" $code "$log" "$(count "$log" '^# pass [0-9]+')" "$(count "$log" '^# fail [0-9]+')" \
    "$(count "$log" '^# skipped [0-9]+')"
}
wanted_node=$here/node/package.json wanted_rest_node=$here/rest_node/package.json
tools_node="node npm" tools_rest_node="node npm"
fetch_node() { fetch_packages node; }
fetch_rest_node() { fetch_packages rest_node; }
run_node() { node_suite node; }
run_rest_node() { node_suite rest_node; }

maven() {
  local suite=$1; shift
  (cd "$here/$suite" && mvn -B -ntp -Dstyle.color=never -Doutput.folder="$work/classes_$suite" "$@")
}
# A run without a test brings all that a run with tests needs.
fetch_jars() { maven "$1" test -Dtest=None -Dsurefire.failIfNoSpecifiedTests=false; }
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
wanted_java=$here/java/pom.xml wanted_rest_java=$here/rest_java/pom.xml
tools_java="java mvn" tools_rest_java="java mvn"
fetch_java() { fetch_jars java; }
fetch_rest_java() { fetch_jars rest_java; }
run_java() { java_suite java; }
run_rest_java() { java_suite rest_java; }

wanted_go=$here/go/go.mod
tools_go=go
fetch_go() {
  GOBIN=$cache/go go install github.com/camunda/zeebe/clients/go/v8/cmd/zbctl@v8.3.0 \
    && (cd "$here/go" && go test -count=1 -run '^$' .)
}
run_go() {
  local log=$work/go.log code
  # zbctl does not support basic authentication.
  (cd "$here/go" && ZBCTL=$cache/go/zbctl go test -count=1 -timeout 900s ${TIDEMILL_CA:+-skip TestZbctl} -v .) >"$log" 2>&1
  code=$?
  report go $code "$log" "$(grep -c '^--- PASS' "$log")" "$(grep -c '^--- FAIL' "$log")" \
    "$(grep -c '^--- SKIP' "$log")"
}

# Keycloak, with the realms of the tests in a database that each run copies. Its first start makes that database.
wanted_provider=$work/provider.wanted tools_provider="java mvn unzip"
cat "$here"/provider/* >"$wanted_provider"
fetch_provider() {
  local folder=$cache/provider/keycloak port log=$work/keycloak.log server tries
  rm -rf "$cache/provider/keycloak"* && (cd "$here/provider" && mvn -B -ntp -q dependency:copy \
    -DoutputDirectory="$cache/provider") && unzip -q "$cache"/provider/keycloak-*.zip -d "$cache/provider" \
    && rm "$cache"/provider/keycloak-*.zip && mv "$cache"/provider/keycloak-* "$folder" || return 1
  mkdir -p "$folder/data/import" && cp "$here"/provider/*.json "$folder/data/import/" || return 1
  export JAVA_OPTS="-Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
  export KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=secret
  "$folder/bin/kc.sh" build --db=dev-file --cache=local || return 1
  port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  "$folder/bin/kc.sh" start --optimized --cache=local --import-realm --http-enabled=true --hostname-strict=false \
    --http-host=127.0.0.1 --http-port="$port" >"$log" 2>&1 &
  server=$!
  for tries in $(seq 300); do
    grep -q 'Listening on' "$log" && break
    kill -0 $server 2>/dev/null || break
    sleep 1
  done
  kill $server 2>/dev/null
  wait $server
  grep 'Listening on' "$log" || { cat "$log"; return 1; }
}

only_install=
[ "${1:-}" = install ] && { only_install=yes; shift; }
# shellcheck disable=SC2086
[ $# -gt 0 ] || set -- $suites ${only_install:+provider}
for suite in "$@"; do
  case " $suites ${only_install:+provider} " in
    *" $suite "*) ;;
    *) echo "unknown suite '$suite': expected one of $suites" >&2; exit 2 ;;
  esac
  tools=tools_$suite wanted=wanted_$suite
  # shellcheck disable=SC2086
  missing "$suite" ${!tools} && continue
  fetched "$suite" "${!wanted}" || continue
  [ -n "$only_install" ] || "run_$suite"
done
exit $failed
