# What troupectl does with an etcd on a host. These functions come before those of host.bash, and use them.
#
# The folder member has all of a member's data. Its place says which program owns the member, and one rename changes
# that. Every other line can be repeated, so a run that follows a power cut calls the same function again.
troupe_data=/var/lib/troupe/data
fence=/etc/systemd/system/etcd.service.d/troupe.conf
bind_mount=var-lib-troupe-data.mount

etcd_unit() { systemctl show etcd -p ActiveState,SubState,Job,InvocationID; }

# etcd_process describes the running etcd. It may be the child of a shell that the unit starts.
etcd_process() {
	machine >/dev/null
	local main pid program
	main=$(systemctl show etcd -p MainPID --value)
	[ "${main:-0}" != 0 ] || return 0
	fact unit "$(systemctl show etcd -p RequiredBy,BoundBy,RequisiteOf,IPAddressDeny)"
	! systemctl is-active --quiet etcd-events || fact second etcd-events.service
	for pid in "$main" $(cat "/proc/$main/task/$main/children" 2>/dev/null); do
		program=$(readlink "/proc/$pid/exe") || continue
		[[ ${program##*/} == etcd* && $(readlink "/proc/$pid/root") == / ]] || continue
		fact program "$program"
		fact arguments "$(base64 -w0 "/proc/$pid/cmdline")"
		fact environment "$({ grep -z ^ETCD_ "/proc/$pid/environ" || true; } | base64 -w0)"
		fact workdir "$(readlink "/proc/$pid/cwd")"
		return
	done
}

# etcd_flags PROGRAM NAME... asks the program which of the names are its flags. With --version it starts nothing.
etcd_flags() {
	local name said
	for name in "${@:2}"; do
		said=$(env -i "$1" --version "--$name=" 2>&1) || true
		case $said in
		*'not defined'*) ;;
		*'invalid boolean value'*) fact "$name" boolean ;;
		*) fact "$name" valued ;;
		esac
	done
}

etcd_read() { cat -- "$1"; }

# volume_of DIR identifies the mount and the device on which a directory is, or on which it would be created.
volume_of() {
	local dir=$1
	while [ ! -e "$dir" ]; do dir=$(dirname "$dir"); done
	findmnt --noheadings --output ID --target "$dir" | tail -n 1 && stat -L -c %d "$dir"
}

# same_volume DIR DIR fails if mv would copy the data from one to the other, which a power cut could leave half done.
same_volume() { [ "$(volume_of "$1")" = "$(volume_of "$2")" ]; }

has_data() { [ -e "$1/member/snap/db" ]; }

# find_place DATA_DIR sets `to` to the directory that has troupe's data, or that will get it. The volumes decide only
# the second case, because they may have changed since the move, and a bind mount would then hide the data.
find_place() {
	to=$1/troupe
	if ! has_data "$to" && { has_data $troupe_data || same_volume "$1" $troupe_data; }; then to=$troupe_data; fi
}

# etcd_layout DATA_DIR prints where the data really is, and who owns it.
etcd_layout() {
	local from
	from=$(realpath -e "$1")
	fact dir "$from"
	fact owner "$(stat -c %U:%G "$from/member" | grep -v UNKNOWN || stat -c %u:%g "$from/member")"
}

# obstacles DATA_DIR prints what would keep one rename from moving the data, or would leave the data in danger.
obstacles() {
	local part
	find_place "$1"
	for part in {"$1",$troupe_data}/member{,/wal,/snap} $troupe_data; do
		[ ! "$part" -ef "$1/troupe" ] || continue # the move's own bind mount
		if [ -L "$part" ] || mountpoint -q "$part"; then fact apart "$part"; fi
	done
	same_volume "$1" "$to" || fact distant yes
	if [[ $to == /var/lib/etcd/* && -e /var/lib/dpkg/info/etcd-server.postrm ]]; then fact purged yes; fi
}

# etcd_state DATA_DIR says whether etcd has data, and whether it runs.
etcd_state() {
	fact unit "$(etcd_unit)"
	! has_data "$1" || fact data yes
}

# etcd_installation PROGRAM DATA_DIR CONFIG_FILE FILE... identifies what etcd would start with. initial-cluster and its
# kin are left out, because playbooks rewrite them, and a member with data ignores them.
etcd_installation() {
	local file
	digest() { sha256sum | cut -c-64; }
	fact state "$(systemctl show etcd -p LoadState --value)"
	fact version "$(env -i "$1" --version 2>/dev/null)"
	! has_data "$2" || ! has_data $troupe_data || fact both yes
	obstacles "$2"
	fact size "$(du -sk "$2/member" 2>/dev/null | cut -f1)"
	fact free "$(df -k --output=avail "$2" 2>/dev/null | tail -n 1)"
	fact settings:etcd.service "$(systemctl show etcd -p ExecStart,Environment,User,WorkingDirectory |
		sed -E 's/ ; ignore_errors.*//; s/ --?initial-cluster[a-z-]*[ =][^ ]*//g' | sort | digest)"
	while read -r file; do
		[ ! -f "$file" ] || fact "settings:$file" "$(grep -viE '^\s*(#|$|(etcd_)?initial.cluster)' "$file" | digest)"
	done < <(systemctl show etcd -p EnvironmentFiles --value | sed 's/ (ignore_errors=.*//'; echo "$3")
	for file in "${@:4}"; do
		# The directory drops the byte order marks of a file in PEM.
		[ ! -f "$file" ] || fact "file:$file" "$(sed 's/\xef\xbb\xbf-----BEGIN/-----BEGIN/' "$file" | digest)"
	done
}

etcd_log() { journal etcd; }

# put_unit FILE writes a file that systemd reads.
put_unit() {
	put "$1"
	chmod 644 "$1"
	sync "${1%/*}/.."
}

# make_place DATA_DIR creates the directory for troupe's data. If that is on etcd's volume, it is mounted at troupe's
# path.
make_place() {
	find_place "$1"
	install -d -o troupe -g troupe -m 700 $troupe_data "$to"
	[ "$to" != $troupe_data ] || return 0
	printf '[Mount]\nWhat=%s\nWhere=%s\nOptions=bind,nofail\n[Install]\nWantedBy=multi-user.target\n' "$to" $troupe_data |
		put_unit /etc/systemd/system/$bind_mount
	printf '[Unit]\nRequiresMountsFor=%s\n' $troupe_data | put_unit "$dropins/volume.conf"
	systemctl daemon-reload
	systemctl enable --quiet --now $bind_mount
}

# stop_etcd DATA_DIR first lets etcd start only while it has the data. Otherwise a playbook or a reboot would start an
# empty cluster. The unit stays enabled, and its stop is not passed on, so the units that require it keep running.
stop_etcd() {
	make_place "$1"
	if has_data "$1" && has_data "$to"; then fail "both $1 and $troupe_data have data; move the outdated one aside"; fi
	mark moving </dev/null
	put_unit $fence <<-END
		# From troupectl apply: troupe has taken over this member. "troupectl apply --to-etcd" undoes that.
		[Unit]
		ConditionPathExists=$1/member/snap/db
		ConditionPathExists=!$to/member/snap/db
		ConditionPathExists=!$marks/halted
	END
	systemctl daemon-reload
	[ "$(systemctl show etcd -p LoadState --value)" = not-found ] || systemctl stop --job-mode=ignore-requirements etcd
}

# halt DATA_DIR stops an etcd 3.4, also beyond a reboot, and checks its data while the way back is still open.
halt() {
	local said
	stop_etcd "$1"
	said=$(troupectl data verify "$1" 2>&1) || fail "troupe would not start on etcd's data: $said"
	mark halted </dev/null
}

# hand_over FROM TO renames the data. What is in its way has no database, and is left over from a failed start.
hand_over() {
	same_volume "$1" "$2" || fail "$1 and $2 are on different volumes"
	[ ! -e "$2/member" ] || mv -T --backup=numbered "$2/member" "$2/member.unused"
	mv -T "$1/member" "$2/member"
	sync "$1" "$2"
}

# take DATA_DIR [COPY] gives the data to troupe, and starts that. It first keeps a copy under the name COPY.
take() {
	stop_etcd "$1"
	if has_data "$1"; then
		systemctl stop troupe
		if [ -n "${2:-}" ]; then
			rm -rf "$1/$2.unfinished"
			cp -a "$1/member" "$1/$2.unfinished"
			sync -f "$1"
			mv -T --backup=numbered "$1/$2.unfinished" "$1/$2"
		fi
		hand_over "$1" "$to"
	fi
	has_data "$to" || fail "neither $1 nor $troupe_data has the member's data"
	if ! systemctl is-active --quiet troupe; then
		systemctl stop troupe
		chown -R troupe: "$to/member"
	fi
	unmark halted
	launch start
	sync -f /etc/systemd/system "$to"
}

# give_back DATA_DIR OWNER gives the data to etcd, and starts that.
give_back() {
	find_place "$1"
	if ! has_data "$1"; then
		has_data "$to" || fail "neither $1 nor $troupe_data has the member's data"
		mark moving </dev/null
		stop
		sync -f /etc/systemd/system
		[ -d "$1" ] || install -d -o "${2%:*}" -g "${2#*:}" -m 700 "$1"
		chown -R "$2" "$to/member"
		hand_over "$to" "$1"
	fi
	unmark halted
	systemctl is-enabled --quiet etcd || systemctl enable --quiet etcd
	systemctl reset-failed etcd 2>/dev/null || true
	systemctl start --no-block --job-mode=ignore-requirements etcd
}

# end_give_back DATA_DIR removes what the move has added to systemd.
end_give_back() {
	if [ -e /etc/systemd/system/$bind_mount ]; then
		systemctl disable --quiet --now $bind_mount
		rmdir "$1/troupe" 2>/dev/null || true
	fi
	rm -f $fence "$dropins/volume.conf" /etc/systemd/system/$bind_mount
	systemctl daemon-reload
	unmark moving
}

