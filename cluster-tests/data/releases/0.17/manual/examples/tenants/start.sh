#!/usr/bin/env bash
# Starts three nodes and the service. Ctrl-C stops them all, and the data stays.
# The variables below change the ports and paths. Without QUIRE, the script builds that program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
port=${PORT:-8000}
first=${CLUSTER_PORT:-9001}
dir=$(realpath -m "${DIR:-$here/../../target/tenants}")
migrations=${MIGRATIONS:-$here/migrations}

quire=${QUIRE:-$here/../../target/release/quire}
[ -n "${QUIRE:-}" ] || (cd "$here/../.." && cargo build --release -p quire-db --bin quire)

trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT
mkdir -p "$dir"
"$quire" up --port "$first" --dir "$dir/cluster" >"$dir/cluster.log" &
# The log tells our cluster from another one that has these ports.
until grep -q '^Ctrl-C' "$dir/cluster.log"; do
  kill -0 $! 2>/dev/null || exit 1
  sleep 0.2
done
export QUIRE_SERVER=127.0.0.1:$first,127.0.0.1:$((first + 1)),127.0.0.1:$((first + 2))

# Each step of the set-up can be repeated.
[ -s "$dir/admin.token" ] || (umask 077 && "$quire" access on >"$dir/admin.token")
export QUIRE_TOKEN_FILE=$dir/admin.token
"$quire" user add tenants --role 't_*=write'
"$quire" migrate template "$migrations"
"$quire" archive on --all "$dir/archive" --keep 7d

python3 "$here/tenancy.py" "$migrations" --quire "$quire" --port "$port" &
wait -n
