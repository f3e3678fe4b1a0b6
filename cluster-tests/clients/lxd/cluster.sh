#!/usr/bin/env bash
# Runs Debian's LXD on Quire's libdqlite. Needs root, and namespaces of its own for all that it starts.
# Usage: cluster.sh SCENARIO DIR LIBRARIES QUIRE
set -euo pipefail
scenario=$1 dir=$2 libraries=$3 quire=$4
[ $$ = 1 ] || exec unshare --net --mount --pid --fork --mount-proc --kill-child "$0" "$@"
ip link set lo up
# LXD writes there, whatever its directory is.
mount -t tmpfs none /run
export LXD_CONF=$dir/client
declare -A pids
trap '[ $? = 0 ] || tail -n 12 "$dir"/*.log >&2' EXIT

on() { LXD_DIR=$dir/$1 LD_LIBRARY_PATH=$libraries timeout 120 "${@:2}"; }

until_true() {
  local end=$((SECONDS + ${PATIENCE:-90}))
  while ((SECONDS < end)); do
    "$@" && return
    sleep 0.2
  done
  echo "never true: $*" >&2
  return 1
}

start() {
  for node; do
    mkdir -p "$dir/$node"
    LXD_DIR=$dir/$node LD_LIBRARY_PATH=$libraries lxd >>"$dir/$node.log" 2>&1 &
    pids[$node]=$!
  done
  for node; do
    on "$node" lxd waitready --timeout 100
    grep -q "${libraries:-/usr/lib}/.*libdqlite" "/proc/${pids[$node]}/maps"
  done
}

crash() { for node; do if kill -9 "${pids[$node]}"; then wait "${pids[$node]}" || true; fi; done; }

stop() { for node; do kill "${pids[$node]}" && wait "${pids[$node]}"; done; }

form_cluster() {
  start 1 2 3
  on 1 lxd init --preseed <<END
config: {core.https_address: "127.0.0.1:8443", core.trust_password: secret}
cluster: {server_name: n1, enabled: true}
END
  for node in 2 3; do
    on $node lxd init --preseed <<END
cluster:
  {enabled: true, server_name: n$node, server_address: "127.0.0.$node:8443", cluster_address: "127.0.0.1:8443",
   cluster_certificate_path: "$dir/1/cluster.crt", cluster_password: secret}
END
  done
  until_true has_voters 1 3
}

members() { on "$1" lxc cluster list --format csv; }
has_voters() { [ "$(on "$1" lxd cluster list-database | grep -c 127.0.0)" = "$2" ]; }
leader() { members "$1" | sed -n 's/^n\([0-9]\),.*database-leader.*/\1/p'; }

# Makes a profile and a project on the first node, and finds all that were made on the others.
made=0
write_and_read() {
  made=$((made + 1))
  until_true on "$1" lxc profile create "profile-$made"
  until_true on "$1" lxc project create "project-$made"
  for node; do
    [ "$(on "$node" lxc profile list --format csv | grep -c ^profile-)" = $made ]
    [ "$(on "$node" lxc project list --format csv | grep -c ^project-)" = $made ]
    on "$node" lxd sql global "SELECT 'count ' || count(*) FROM projects WHERE name LIKE 'project-%'" | grep "count $made "
  done
}

# LXD itself changes these tables at each start.
rows() { on "$1" lxd sql global .dump | grep -v '^INSERT INTO \(nodes\|operations\|warnings\|sqlite_sequence\) '; }

cluster() {
  form_cluster
  write_and_read 1 2 3
  write_and_read 3 1 2
  local old others
  old=$(leader 1)
  others=$(seq 3 | grep -v "$old")
  crash "$old"
  # shellcheck disable=SC2086
  write_and_read $others
  start "$old"
  write_and_read "$old" 1 2 3

  crash 1 2 3
  start 1 2 3
  write_and_read 2 1 3
  stop 1
  start 1
  write_and_read 1 2 3

  until_true on 1 lxc cluster remove n3
  [ "$(members 2 | grep -c '^n[0-9],')" = 2 ]
  write_and_read 2 1

  crash 1 2
  echo yes | on 1 lxd cluster recover-from-quorum-loss
  start 1
  until_true on 1 lxc cluster remove --force --yes n2
  write_and_read 1
}

# Converts each member's directory by the steps of docs/libdqlite.md.
convert() {
  "$quire" "$1" "$dir"/{1,2,3}/database/global --to "$dir/$1"
  for node in 1 2 3; do
    mv "$dir/$node/database/global" "$dir/$node/database/before-$1"
    cp -a "$dir/$1" "$dir/$node/database/global"
  done
}

moving() {
  local ours=$libraries before
  libraries=
  form_cluster
  write_and_read 1 2 3
  # dqlite takes a snapshot after 1,024 entries.
  until_true on 1 lxd sql global "CREATE TABLE filler(n)"
  for _ in $(seq 22); do
    until_true on 1 lxd sql global "$(seq -s ';' -f 'INSERT INTO filler VALUES (%g)' 50)" >/dev/null
  done
  write_and_read 2 1 3
  before=$(rows 1)
  crash 1 2 3
  ls "$dir"/1/database/global/{snapshot-*.meta,open-*}

  libraries=$ours
  (on 1 lxd 2>&1 || true) | grep 'quire import-dqlite'
  convert import-dqlite
  start 1 2 3
  diff <(echo "$before") <(rows 2)
  write_and_read 3 1 2
  before=$(rows 1)
  crash 1 2 3

  convert export-dqlite
  libraries=
  start 1 2 3
  diff <(echo "$before") <(rows 3)
  write_and_read 1 2 3
}

"$scenario"
