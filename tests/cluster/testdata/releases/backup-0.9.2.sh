# The backup as the runbook of 0.9.2 had people make it. mailquorum restore takes its archives.
(
  set -eu
  umask 077
  mkdir -p /var/backups
  copy=$(mktemp -d /var/backups/mailquorum.XXXXXX)
  trap 'rm -rf "$copy"' EXIT
  cp -a /etc/mailquorum/. "$copy/config"
  mkdir "$copy/state"
  cd /var/lib/mailquorum
  find . -mindepth 1 -maxdepth 1 ! -name '*.db*' -exec cp -a -t "$copy/state" {} +
  for db in agent.db coordinator.db history.db; do
    [ ! -e "$db" ] || sqlite3 "$db" '.timeout 60000' "VACUUM INTO '$copy/state/$db'"
  done
  tar -C "$copy" -czf "$copy/new.tar.gz" config state
  mv "$copy/new.tar.gz" /var/backups/mailquorum.tar.gz
)
