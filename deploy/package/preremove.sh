#!/bin/sh
# A removal stops the service and the backups, and keeps configuration, keys and state. dpkg calls it "remove", and rpm "0".
set -e
if [ -d /run/systemd/system ] && { [ "$1" = remove ] || [ "$1" = 0 ]; }; then
	systemctl disable --now mailquorum.service mailquorum-backup.timer
fi
