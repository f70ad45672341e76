# What troupectl apply does on a host, as root. The first argument names a function, and the others are its own.
etc=/etc/troupe
config=$etc/troupe.yaml
marks=$etc/apply
work=/var/cache/troupe-apply
dropins=/etc/systemd/system/troupe.service.d
# The files that test the backup's directory begin with this. The daemon takes such a name for an unfinished object.
probe=.troupe-part-apply-

fail() { echo "$*" >&2; exit 1; }

# fact prints a name and a value, each with a zero byte after it.
fact() { printf '%s\0%s\0' "$1" "$2"; }

# put FILE replaces a file with the input.
put() {
	mkdir -p "${1%/*}"
	install -g troupe -m 640 /dev/null "$1.unfinished"
	cat >"$1.unfinished"
	sync "$1.unfinished"
	mv -T "$1.unfinished" "$1"
	sync "${1%/*}"
}

unit() {
	systemctl show troupe -p ActiveState,SubState,Job,MainPID,ExecMainStatus,UnitFileState,InvocationID \
		-p LoadState,ExecStart,FragmentPath,DropInPaths
}

machine() {
	command -v dpkg >/dev/null && [ -d /run/systemd/system ] ||
		fail 'apply needs systemd and dpkg; on other hosts, follow the steps that init and cert print'
	local state pid program file packaged
	state=$(unit)
	fact unit "$state"
	fact package "$(dpkg-query -W -f '${db:Status-Status} ${Version}' troupe 2>/dev/null)"
	pid=$(sed -n 's/^MainPID=//p' <<<"$state")
	if program=$(readlink "/proc/$pid/exe"); then
		fact arguments "$(tr '\0' ' ' <"/proc/$pid/cmdline")"
		# While a unit starts, its process may still be systemd's own.
		if [[ $program != "$(readlink -f /usr/bin/troupe)" && ($program == */troupe* || $state == *State=active*) ]]; then
			fact replaced "$("/proc/$pid/exe" --version | sed -n 's/^troupe Version: //p')"
		fi
	fi
	for file in "$dropins"/backup*.conf; do
		[ ! -f "$file" ] || fact "dropin:$file" "$(cat "$file")"
	done
	packaged=$(dpkg-query -W -f '${Conffiles}' troupe 2>/dev/null) || true
	for file in "$etc"/* "$marks"/*; do
		[ -f "$file" ] || continue
		[[ $file != "$config" || $packaged != *"$(md5sum <"$file" | cut -c-32)"* ]] || continue
		case $file in
		"$config" | *.crt | *.crl | "$marks"/*) fact "content:${file#"$etc"/}" "$(base64 -w0 "$file")" ;;
		*) fact "digest:${file#"$etc"/}" "$(sha256sum <"$file" | cut -c-64)" ;;
		esac
	done
}

listeners() {
	fact sockets "$(grep -hs ' 0A ' /proc/net/tcp /proc/net/tcp6)"
	fact uid "$(id -u troupe 2>/dev/null)"
}

# volumes WAL_DIR DATA_DIR... looks at the member's data. The head of each WAL segment has the IDs.
volumes() {
	local dir segments=("$1"/*.wal)
	fact wal "$(head -c 512 "${segments[-1]}" 2>/dev/null | base64 -w0)"
	fact forced "$(cat "${@: -1}/member/forced-out" 2>/dev/null)"
	fact staged "$(cat "$2/apply-restore/token" 2>/dev/null)"
	for dir in "${@:2}"; do
		if [ -e "$dir/member/snap/db" ] || [ -n "$(find "$dir/member/wal" -name '*.wal' 2>/dev/null)" ]; then
			fact data "$dir"
		fi
	done
}

database() { troupectl snapshot verify --skip-hash-check -w json "$1/member/snap/db"; }

# member_files DATA_DIR prints the size of each of the member's files. file_part FILE SIZE N prints a part of one.
member_files() { cd "$1" && find -L member -type f ! -name '[0-9].tmp' -printf '%p\0%s\0'; }
file_part() { dd if="$1" bs="$2" skip="$3" count=1 iflag=fullblock status=none | gzip --fast; }

# backup_list URL [CREDENTIALS_FILE] describes the continuous backup as this host sees it.
backup_list() { troupectl backup list -w json --url "$1" ${2:+--credentials-file "$2"}; }

journal() { journalctl -u "$1" -n 200 -o cat --no-pager | sed -E '/"level":"(debug|info)"/d' | tail -n 10 | cut -c-900; }
log() { journal troupe; }

workdir() { install -d -m 700 "$work"; }

# unpack makes the uploaded package's program available to check, and shows that it runs here.
unpack() {
	local architecture
	architecture=$(dpkg-deb --field "$work/troupe.deb" Architecture)
	[ "$architecture" = "$(dpkg --print-architecture)" ] ||
		fail "the package is for $architecture; take the one for $(dpkg --print-architecture)"
	rm -rf "$work/package"
	dpkg-deb --extract "$work/troupe.deb" "$work/package" && "$work/package/usr/bin/troupe" --version >/dev/null ||
		fail 'the package is damaged, or /var/cache is full; download it again, or make space'
}

# check ROOT judges the settings in the input with the program under ROOT, and prints its warnings. Releases before
# 0.12.0 cannot.
check() {
	local said status=0
	said=$("$1/usr/bin/troupe" check --config-file /dev/stdin 2>&1) || status=$?
	[[ $said != *'"check" is not a valid flag'* ]] || return 0
	said=$(sed '/^The settings are valid/d; s|--config-file[: ]*/dev/stdin: ||' <<<"$said")
	[[ $status = 0 && $said != *'unknown key'* ]] || fail "$said"
	echo "$said"
}

install_package() {
	DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install "$work/troupe.deb" >/dev/null
	rm -r "$work"
}

# The functions backup_* DIR are the only ones that touch the backup's directory, whose mount may hang.
backup_state() {
	if [ ! -d "$1" ]; then
		echo missing
	elif [ -e "$1/troupe-archive.txt" ]; then
		echo used
	fi
}

as_troupe() { runuser -u troupe -- bash -euc "$1" troupe-apply "${@:2}"; }

# backup_claim gives an empty directory to the user troupe. One that is in use keeps its owner.
backup_claim() {
	[[ $1 != /var/lib/troupe/* ]] || as_troupe 'umask 077; mkdir -p "$1"' "$1"
	as_troupe 'test -w "$1"' "$1" || { [ -z "$(ls -A -I lost+found "$1")" ] && chown troupe "$1"; }
}

# backup_write creates the file that the input names. backup_read prints those of the input's names that it cannot read.
backup_write() { as_troupe 'umask 077; echo test >"$1"' "$1/$probe$(cat)"; }

backup_read() {
	as_troupe 'for name in $(cat); do [ "$(cat "$1$name" 2>/dev/null)" = test ] || echo "$name"; done' "$1/$probe"
}

backup_clean() { as_troupe 'rm -f "$1"*' "$1/$probe"; }

# installation DIR prints what is wrong although the member runs. DIR is the backup's directory, or empty.
installation() {
	local pid
	if [ -n "$(dpkg-divert --list /usr/bin/troupe 2>/dev/null)" ] ||
		dpkg --verify troupe 2>/dev/null | grep -q '^..5.* /usr/bin/troupe$'; then
		echo foreign-program
	fi
	pid=$(unit | sed -n 's/^MainPID=//p')
	# The member sees the directory through the unit's sandbox, and tries to write only while it is the backup's writer.
	if [ -n "$1" ] && [ "${pid:-0}" != 0 ] && findmnt --task "$pid" --noheadings --output VFS-OPTIONS --target "$1" |
		tail -n 1 | grep -q '^ro\b' && as_troupe 'test -w "$1"' "$1"; then
		echo read-only-backup
	fi
}

# failing_mount DIR prints the mount unit that DIR needs, if systemd cannot start that unit.
failing_mount() {
	local path=$1 unit
	while [[ $path == /?* ]] && unit=$(systemd-escape --path --suffix=mount "$path" 2>/dev/null); do
		if [ "$(systemctl show --property=LoadState --value "$unit")" = loaded ] &&
			! timeout 15 systemctl start "$unit" >/dev/null 2>&1; then
			echo "$unit"
			return
		fi
		path=$(dirname "$path")
	done
}

# share DIR lets the service write the backup, with the drop-in in the input. Any other drop-in stays. If DIR's mount
# fails, the member only waits for it instead of requiring it, because the member would otherwise not start.
share() {
	local text mount file=$dropins/backup
	text=$(cat)
	mount=$(failing_mount "$1")
	if [ -n "$mount" ]; then
		text=$(printf '[Unit]\nWants=%s\nAfter=%s\n[Service]\n' "$mount" "$mount"; grep ^ReadWritePaths= <<<"$text")
	fi
	if [ -e "$file.conf" ] && [ "$(cat "$file.conf")" != "$text" ]; then
		file+=-$(sha256sum <<<"$text" | cut -c-8)
	fi
	if [ ! -e "$file.conf" ]; then
		put "$file.conf" <<<"$text"
		chmod 644 "$file.conf"
	fi
	systemctl daemon-reload
}

remove_dropins() {
	rm -f -- "$@"
	systemctl daemon-reload
}

mark() { put "$marks/$1"; }
unmark() { rm -f "$marks/$1"; }

# configure COPY writes the input to troupe.yaml. The old one is kept under the suffix COPY, unless that is empty.
configure() {
	[ -z "$1" ] || cp -p "$config" "$config.$1"
	put "$config"
}

# change COPY restarts the member, with the settings in the input if there are any. The mark keeps the last good ones.
change() {
	local text
	text=$(cat)
	[ -e "$marks/previous.yaml" ] || { cat "$config" 2>/dev/null || true; } | mark previous.yaml
	[ -z "$text" ] || configure "$1" <<<"$text"
	systemctl show troupe -p InvocationID --value
	launch restart
}

# reload COPY gives the member the settings in the input without a restart.
reload() {
	mark previous.yaml <"$config"
	configure "$1"
	systemctl reload troupe
	unmark previous.yaml
}

# revert restarts the member with its previous settings if those differ, and then prints what change does.
revert() {
	if [ -s "$marks/previous.yaml" ] && ! cmp -s "$marks/previous.yaml" "$config"; then
		put "$config" <"$marks/previous.yaml"
		echo "reverted $(systemctl show troupe -p InvocationID --value)"
		launch restart
	fi
	unmark previous.yaml
}

# launch does not wait, because the unit has no timeout and is ready only with a quorum.
launch() {
	systemctl is-enabled --quiet troupe || systemctl enable --quiet troupe
	systemctl reset-failed troupe 2>/dev/null || true
	systemctl "$1" --no-block troupe
}

disable() { systemctl disable --quiet troupe; }

# stop also stops a member that it cannot disable, as on a read-only disk, and then fails.
stop() {
	local status=0
	disable || status=$?
	systemctl stop troupe
	return $status
}

# set_aside STAMP DATA_DIR renames the member's data, within its volume.
set_aside() {
	[ "$(systemctl show troupe -p MainPID --value)" = 0 ] || fail 'somebody has started the service; run apply again'
	systemctl reset-failed troupe 2>/dev/null || true
	[ -e "$2/member" ] || return 0
	install -d -o troupe -g troupe -m 700 "$2/$1"
	mv -T "$2/member" "$2/$1/member"
	sync "$2/$1" "$2"
}

# retire STAMP FILE... moves a revoked member's files aside. peer.crt shows whose they are, and so goes last.
retire() {
	local name
	install -d -m 700 "$etc/$1"
	for name in apply troupe.yaml "${@:2}" peer.crt; do
		[ ! -e "$etc/$name" ] || mv -T "$etc/$name" "$etc/$1/$name"
	done
	sync "$etc/$1" "$etc"
}

# staging DATA_DIR makes room for a restore. What it removes is a copy of a snapshot, from which no member has run.
staging() {
	[ -d "$1" ] || install -d -o troupe -g troupe -m 700 "$1"
	rm -rf "$1/apply-restore"
	install -d -o troupe -g troupe -m 700 "$1/apply-restore"
}

# stage DATA_DIR TOKEN FLAG... restores the uploaded snapshot.
stage() {
	local dir=$1/apply-restore status=0
	runuser -u troupe -- troupectl snapshot restore "$dir/snapshot.db" --data-dir "$dir/data" \
		--initial-cluster-token "$2" "${@:3}" || status=$?
	rm "$dir/snapshot.db"
	return $status
}

staged() { put "$1/apply-restore/token"; }

# swap STAMP DATA_DIR SWAPPING RESTORED puts the restored data in place, between the two marks.
swap() {
	mark restore <<<"$3"
	set_aside "$1" "$2"
	rm "$2/apply-restore/token"
	mv -T "$2/apply-restore/data/member" "$2/member"
	sync "$2"
	unmark previous.yaml
	unmark found
	unmark moving
	mark restore <<<"$4"
	rm -r "$2/apply-restore"
}

"$@"
