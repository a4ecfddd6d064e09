#!/bin/bash
# host.sh - a host that has nothing but Debian, with systemd as process 1. It needs root, and no
# container engine.
#
#   host.sh install             makes the root file system in HOST_ROOT, once
#   host.sh boot DIR NAME       boots a host, which runs until standard input ends
#   host.sh run DIR COMMAND...  runs a command on that host
#   host.sh fetch DIR PACKAGE   downloads into DIR what a host needs to install a package
#
# The host's changes go to DIR/files, an overlay on HOST_ROOT. Files that are there before the boot
# appear on the host. It uses the caller's network, so boot it with `internet.sh on`.
#
# The host must not disturb this machine (https://systemd.io/CONTAINER_INTERFACE). It has its own
# namespaces, cgroup and /dev. Its /sys and /proc/sys are read-only, and it cannot load modules or
# set the clock.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
# What Debian's cloud images have, too. Python is for Ansible, and rpm and sqlite3 are for the runbook's steps.
# Another list gives another root.
PACKAGES=systemd,systemd-sysv,dbus,procps,ca-certificates,python3,python3-apt,rpm,sqlite3
ROOT=${HOST_ROOT:-/var/cache/mailquorum-test/debian-$(cksum <<<$PACKAGES | cut -d' ' -f1)}
CONFINED=(setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog,-audit_control,-audit_read,-mac_admin,-wake_alarm
	env -i "PATH=$PATH" HOME=/root LANG=C.UTF-8)

# The release, the mirror and the proxy are those of this machine.
install_root() {
	[[ ! -d $ROOT ]] || return 0
	"$(dirname "$0")/install.sh" debootstrap
	[[ -n $(apt-get indextargets) ]] || apt-get update -qq
	local release mirror
	release=$(. /etc/os-release && echo "$VERSION_CODENAME")
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $release" | sed -n 1p)
	eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
	export http_proxy https_proxy
	rm -rf "$ROOT.new" && mkdir -p "$ROOT.new"
	unshare --mount --pid --fork --mount-proc debootstrap --variant=minbase --include=$PACKAGES \
		"$release" "$ROOT.new" "${mirror:?apt knows no Debian mirror: run apt-get update}"
	rm -f "$ROOT.new"/var/cache/apt/archives/*.deb "$ROOT.new/var/lib/dbus/machine-id"
	truncate -s 0 "$ROOT.new"/etc/{machine-id,resolv.conf}
	mv "$ROOT.new" "$ROOT"
}

# supervise DIR NAME runs the host in a new cgroup below the caller's, and removes both at the end.
supervise() {
	mount -t cgroup2 none /sys/fs/cgroup
	local group
	group=$(mktemp -d /sys/fs/cgroup/mailquorum-test-XXXXXX)
	chmod 755 "$group"
	(
		echo 0 >"$group/cgroup.procs"
		exec unshare --kill-child --pid --mount --ipc --uts --cgroup bash "$0" init "$@"
	) </dev/null &
	echo $! >"$1/pid"
	read -r || true
	pkill -KILL -P $! || true # process 1 takes all others with it
	wait
	find "$group" -depth -type d -delete
}

# init DIR NAME is process 1. It mounts the host's file systems and becomes systemd.
init() {
	cd "$1"
	mkdir -p files/etc work root
	echo "$2" >files/etc/hostname
	mount -t overlay -o "lowerdir=$ROOT,upperdir=files,workdir=work" overlay root
	cd root
	ln -sf /dev/null etc/systemd/system/timers.target # apt's daily job would lock dpkg
	mount -t proc proc proc
	mount --bind -o ro proc/sys proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 none sys/fs/cgroup
	mount -t tmpfs -o mode=755 tmpfs dev
	cp -a /dev/{null,zero,full,random,urandom,tty} dev
	mkdir dev/pts
	mount -t devpts -o newinstance,ptmxmode=0666,mode=0620 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	pivot_root . mnt
	cd /
	umount -l /mnt
	mount --make-rshared / # for LoadCredential=
	exec "${CONFINED[@]}" container=other /lib/systemd/systemd --unit=multi-user.target
}

case ${1:-} in
install) install_root ;;
boot)
	[[ -d $ROOT ]] || { echo "host.sh: no $ROOT: run make integration" >&2 && exit 1; }
	exec unshare --mount --cgroup bash "$0" supervise "${@:2}"
	;;
fetch)
	mkdir -p "$2/partial"
	apt-get install -y -qq --download-only --no-install-recommends -o Dir::State::status="$ROOT/var/lib/dpkg/status" \
		-o Dir::Cache::archives="$2" -o Dir::Cache::pkgcache= -o APT::Sandbox::User=root "$3"
	;;
supervise | init) "$@" ;;
run)
	pid=$(pgrep -P "$(<"$2/pid")" -x systemd) # by name: before that, its root may be this machine's
	echo 0 >"/proc/$pid/root/sys/fs/cgroup/init.scope/cgroup.procs"
	exec nsenter --target "$pid" --mount --pid --net --ipc --uts --cgroup "${CONFINED[@]}" env -C /root "${@:3}"
	;;
*) sed -n '2,8s/^# \?//p' "$0" >&2 && exit 2 ;;
esac
