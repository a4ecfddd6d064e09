#!/bin/sh
# Creates the user and the directories. An upgrade restarts a service that runs.
set -e
if id mailquorum >/dev/null 2>&1; then
	:
elif command -v useradd >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/mailquorum --shell /usr/sbin/nologin mailquorum
else # Alpine
	addgroup -S mailquorum
	adduser -S -H -h /var/lib/mailquorum -G mailquorum mailquorum
fi
[ -d /var/lib/mailquorum ] || install -d -o mailquorum -g mailquorum -m 700 /var/lib/mailquorum
# Setgid: the daemon's group gets the files that root writes here.
install -d -g mailquorum -m 2750 /etc/mailquorum /etc/mailquorum/secrets
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart mailquorum.service ||
		echo "mailquorum did not start again. The way back: /usr/share/doc/mailquorum/operations.md, Upgrades" >&2
fi
[ -e /etc/mailquorum/mailquorum.yaml ] || [ -e /var/lib/mailquorum/node.key ] ||
	echo "Next: mailquorum init (on the first host), or mailquorum join FILE (on the others)"
