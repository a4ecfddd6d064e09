# exim-courier.sh - Exim and Courier in place of Postfix and Dovecot: provider.sh reads
# this file when PROVIDER_SERVERS=exim-courier, and has the same commands then.
#
# Their packages conflict with those of Postfix and Dovecot. So they are unpacked into
# $PACKAGES, and each server runs in namespaces of its own in which that folder lies
# over /usr and /etc. Courier has Debian's settings but for a few, Exim its own defaults.
#
# Good to know
# - `late` works for up to a minute, `release` does not hasten it, and there is no
#   `deliveries`.
# - `reject` has Exim's own words, without an enhanced status code, and `defer` those of
#   greylistd, Debian's greylisting for Exim.

PACKAGES=/opt/exim-courier
E=$D/exim-courier # the servers' /etc and /run, and Exim's queue

install_packages() {
	[[ ! -e $PACKAGES ]] || return 0
	local new=$PACKAGES.new deb
	apt-get update -qq
	rm -rf "$new" && mkdir -p "$new/debs/partial"
	apt-get install -y --no-install-recommends --download-only -o Dir::Cache::archives="$new/debs" exim4-daemon-light courier-imap
	for deb in "$new"/debs/*.deb; do dpkg -x "$deb" "$new"; done
	cp -a "$new/lib/." "$new/usr/lib"
	rm -r "$new/debs" "$new/lib"
	ln -s makedat.courier "$new/usr/bin/makedat" # as Debian's alternatives do
	mv "$new" $PACKAGES
}

# ------------------------------------------------------------ configuration

write_config() {
	local u
	mkdir -p "$D"/{log,switch} "$E"/{queue/input,run/courier/authdaemon} "$E"/etc/{exim4,courier}
	chmod 755 "$D" "$D"/{log,switch}
	write_tls
	cat "$D"/tls/{cert,key}.pem >"$E/etc/server.pem"
	{ cat /etc/passwd && printf '%s:x:8:8::/:/usr/sbin/nologin\n' Debian-exim courier; } >"$E/etc/passwd" # 8 is mail
	{ cat /etc/group && printf '%s:x:8:\n' Debian-exim courier; } >"$E/etc/group"
	write_exim
	write_courier
	for u in $(users); do mkdir -p "$D/mail/$u/Maildir"/{,.Junk/,.Trash/,.Sent/}{cur,new,tmp}; done
	chown -R mail:mail "$D"/{log,mail} "$E"/{queue,run} "$E/etc/server.pem"
	chmod 600 "$E/etc/server.pem"
}

write_exim() {
	local greylisted='$sender_host_address is not yet authorized to deliver mail from <$sender_address> to'
	sed "s/^\t\t//; s/ISMODE{\([a-z-]*\)}/\${if eq{\$acl_m_mode}{\1}}/" >"$E/etc/exim4/exim4.conf" <<-EOF
		primary_hostname = $HOST
		qualify_domain = $DOMAIN
		spool_directory = $E/queue
		log_file_path = $D/log/exim-%s.log
		pid_file_path = /run/exim.pid
		local_interfaces = <; [$ADDR]:$((BASE + 25)); [$ADDR]:$((BASE + 465)); [$ADDR]:$((BASE + 587))$(ipv6 && echo "; [::1]:$((BASE + 25))")
		tls_on_connect_ports = $((BASE + 465))
		tls_advertise_hosts = *
		tls_certificate = /etc/server.pem
		auth_advertise_hosts = \${if eq{\$tls_in_cipher}{}{}{*}}
		smtp_accept_max = 100
		keep_environment =
		localpartlist users = $(users | paste -sd:)
		acl_smtp_rcpt = rcpt
		acl_smtp_data = data

		begin acl
		rcpt:
		  deny message = relay not permitted
		    ! domains = $DOMAIN
		  deny message = authentication required
		    condition = \${if !eq{\$received_port}{$((BASE + 25))}}
		    ! authenticated = *
		  require verify = recipient
		  warn set acl_m_user = \${lc:\${sg{\$local_part}{\\\\+.*}{}}}
		    set acl_m_file = \${lookup{\$acl_m_user}dsearch{$D/switch}{$D/switch/\$value}{\${lookup{all}dsearch{$D/switch}{$D/switch/all}{/dev/null}}}}
		    set acl_m_switch = \${readfile{\$acl_m_file}{}}
		    set acl_m_mode = \${extract{1}{ }{\$acl_m_switch}}
		    set acl_m_argument = \${sg{\$acl_m_switch}{^\\\\S+ ?}{}}
		  warn condition = ISMODE{slow}
		    continue = \${run{/bin/sleep \$acl_m_argument}}
		  warn condition = ISMODE{hold}
		    control = queue_only
		  deny condition = ISMODE{reject}
		  defer condition = ISMODE{defer}
		    message = $greylisted <\$local_part@\$domain>. Please try later.
		  deny condition = \${if match{\$acl_m_switch}{^answer 5}}
		    message = \$acl_m_argument
		  defer condition = \${if match{\$acl_m_switch}{^answer 4}}
		    message = \$acl_m_argument
		  accept
		data:
		  deny condition = ISMODE{reject-data}
		  defer condition = ISMODE{defer-data}
		    message = $greylisted <\$recipients>. Please try later.
		  accept

		begin routers
		late:
		  driver = accept
		  no_verify
		  condition = \${if eq{\$acl_m_mode}{late}{\${run{/bin/sleep \$acl_m_argument}{no}{no}}}{no}}
		  transport = maildir
		drop:
		  driver = redirect
		  no_verify
		  condition = ISMODE{drop}
		  data = :blackhole:
		bounce:
		  driver = redirect
		  no_verify
		  condition = ISMODE{bounce}
		  allow_fail
		  data = :fail: Unrouteable address
		dup:
		  driver = redirect
		  no_verify
		  unseen
		  condition = ISMODE{dup}
		  data = \$acl_m_user+dup@$DOMAIN
		user:
		  driver = accept
		  domains = $DOMAIN
		  local_parts = +users
		  local_part_suffix = +*
		  local_part_suffix_optional
		  transport = maildir

		begin transports
		maildir:
		  driver = appendfile
		  maildir_format
		  directory = $D/mail/\$local_part_data/Maildir\${if eq{\$acl_m_mode}{junk}{/.Junk}}\${if eq{\$acl_m_mode}{sort}{/.Trash}}
		  user = mail
		  delivery_date_add
		  envelope_to_add
		  return_path_add
		  headers_remove = \${if eq{\$acl_m_mode}{alter}{Subject}}
		  headers_add = \${if eq{\$acl_m_mode}{alter}{Subject: [EXTERNAL] \$h_Subject:}}

		begin authenticators
		plain:
		  driver = plaintext
		  public_name = PLAIN
		  server_prompts = :
		  server_condition = \${if eq{\$auth3}{secret-\${sg{\$auth2}{@.*}{}}}}
		  server_set_id = \$auth2
		login:
		  driver = plaintext
		  public_name = LOGIN
		  server_prompts = Username:: : Password::
		  server_condition = \${if eq{\$auth2}{secret-\${sg{\$auth1}{@.*}{}}}}
		  server_set_id = \$auth1
	EOF
}

write_courier() {
	local c=$E/etc/courier u
	cp -r $PACKAGES/etc/courier/. "$c"
	sed -i 's/^authmodulelist=.*/authmodulelist=authuserdb/' "$c/authdaemonrc"
	cat >>"$c/imapd" <<-EOF
		ADDRESS=$ADDR
		PORT=$((BASE + 143))
		MAXDAEMONS=100
		MAXPERIP=100
		TCPDOPTS="-nodnslookup -noidentlookup -stderr=$D/log/imap.log"
	EOF
	cat >>"$c/imapd-ssl" <<-EOF
		SSLADDRESS=$ADDR
		SSLPORT=$((BASE + 993))
		TLS_CERTFILE=/etc/server.pem
		TLS_CACHEFILE=
		TLS_TRUSTCERTS=
	EOF
	for u in $(users); do
		printf '%s\thome=%s|mail=%s|uid=8|gid=8|systempw=%s\n' "$u" "$D/mail/$u" "$D/mail/$u/Maildir" "$(openssl passwd -1 "secret-$u")"
	done | sed "p; s/\t/@$DOMAIN\t/" >"$c/userdb"
	chmod 600 "$c/userdb"
}

# ------------------------------------------------------------ start and stop

# launch NAME COMMAND: a shell command as the first process of new namespaces. All of
# them end with it.
launch() {
	[[ -z $(pidfile "$E/$1.pid") ]] || return 0
	unshare --mount --pid --mount-proc --kill-child bash -ec "
		mount -t overlay -o ro,lowerdir=$PACKAGES/usr:/usr overlay /usr
		mount -t overlay -o ro,lowerdir=$E/etc:$PACKAGES/etc:/etc overlay /etc
		mount --bind $E/etc/courier /etc/courier
		mount --bind $E/run /run
		$2" </dev/null >"$D/log/$1-start.log" 2>&1 &
	echo $! >"$E/$1.pid"
}

# first_process smtp|imap: its id
first_process() {
	local pid
	pid=$(pidfile "$E/$1.pid") && children "$pid"
}

signal_all() { # SIGNAL smtp|imap
	local pid all
	pid=$(first_process "$2") && [[ -n $pid ]] || return 0
	mapfile -t all < <(pgrep --ns "$pid" --nslist pid)
	signal "$1" "${all[@]}"
}
signal_smtp() { signal_all "$1" smtp; }
signal_imap() { signal_all "$1" imap; }

stop_server() { # smtp|imap
	signal_all KILL "$1"
	wait_for 10 eval "! pidfile $E/$1.pid" || die "$1 does not stop"
}

start_servers() {
	launch smtp 'exec exim4 -bdf'
	launch imap 'makeuserdb; authdaemond start; /usr/lib/courier/imapd start; /usr/lib/courier/imapd-ssl start
		while sleep 1d; do :; done'
}

installed() { [[ -e $PACKAGES ]]; }
running() { [[ -n $(first_process smtp) && -n $(first_process imap) ]]; }
stop() { smtp_down; imap_down; }
smtp_down() { stop_server smtp; }
imap_down() { stop_server imap; }
smtp_up() { signal_smtp CONT; start_servers; wait_for 10 open_port 465 || die "SMTP does not come up"; }
imap_up() { signal_imap CONT; start_servers; wait_for 10 open_port 993 || die "IMAP does not come up"; }

# ------------------------------------------------------------ queue and mailboxes

start_late() { :; } # Exim waits by itself
exim() { nsenter --target "$(first_process smtp)" --mount --pid exim4 "$@"; }
deliver_queue() { [[ $1 == all ]] && exim -qff || exim -Rrff "^$1[+@]"; } # WHO
queue() { exim -bpc; }
empty() { find "$E/queue/input" "$D"/mail/*/Maildir/{,.*/}{new,cur} -type f -delete; }

folder() { [[ $2 == INBOX ]] && echo "$D/mail/$1/Maildir" || echo "$D/mail/$1/Maildir/.$2"; } # USER MAILBOX
count() { find "$(folder "$@")"/{new,cur} -type f | wc -l; }
expunge() { find "$(folder "$@")"/{new,cur} -type f -delete; }
save() {
	local to name=$EPOCHREALTIME.$$.$HOST
	to=$(folder "$@")
	cat >"$to/tmp/$name"
	chown mail:mail "$to/tmp/$name"
	mv "$to/tmp/$name" "$to/new/$name"
}
deliveries() { die "Exim does not tell"; }
