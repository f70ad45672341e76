# What troupectl apply does on a host, as root. The first argument names a function, and the others are its own.
etc=/etc/troupe
config=$etc/troupe.yaml
marks=$etc/apply
work=/var/cache/troupe-apply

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
	systemctl show troupe -p ActiveState,SubState,Job,MainPID,ExecMainStatus,UnitFileState,InvocationID
}

machine() {
	command -v dpkg >/dev/null && [ -d /run/systemd/system ] ||
		fail 'apply needs systemd and dpkg; on other hosts, follow the steps that init and cert print'
	local state pid file packaged
	state=$(unit)
	fact unit "$state"
	fact package "$(dpkg-query -W -f '${db:Status-Status} ${Version}' troupe 2>/dev/null)"
	pid=$(sed -n 's/^MainPID=//p' <<<"$state")
	if [[ $(readlink "/proc/$pid/exe") == /usr/bin/troupe*' (deleted)' ]]; then
		fact replaced "$("/proc/$pid/exe" --version | sed -n 's/^troupe Version: //p')"
	fi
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

# volumes BACKUP_DIR DATA_DIR... looks at the directories that the settings name.
volumes() {
	local dir
	if [ -z "$1" ]; then
		fact backup empty
	elif ! timeout 20 test -d "$1"; then
		fact backup missing
	elif [ -e "$1/troupe-archive.txt" ]; then
		fact backup used
	fi
	fact staged "$(cat "$2/apply-restore/token" 2>/dev/null)"
	for dir in "${@:2}"; do
		if [ -e "$dir/member/snap/db" ] || [ -n "$(find "$dir/member/wal" -name '*.wal' 2>/dev/null)" ]; then
			fact data "$dir"
		fi
	done
}

database() { troupectl snapshot verify --skip-hash-check -w json "$1/member/snap/db"; }

log() { journalctl -u troupe -n 200 -o cat --no-pager | sed -E '/"level":"(debug|info)"/d' | tail -n 10 | cut -c-900; }

workdir() { install -d -m 700 "$work"; }

# unpack makes the uploaded package's program available to check, and shows that it runs here.
unpack() {
	local architecture
	architecture=$(dpkg-deb --field "$work/troupe.deb" Architecture)
	[ "$architecture" = "$(dpkg --print-architecture)" ] ||
		fail "the package is for $architecture; take the one for $(dpkg --print-architecture)"
	rm -rf "$work/package"
	dpkg-deb --extract "$work/troupe.deb" "$work/package" && "$work/package/usr/bin/troupe" --version >/dev/null ||
		fail 'the package is damaged; download it again'
}

# check ROOT judges the settings in the input with the program under ROOT. Releases before 0.12.0 cannot.
check() {
	local said status=0
	workdir
	cat >"$work/troupe.yaml"
	said=$("$1/usr/bin/troupe" check --config-file "$work/troupe.yaml" 2>&1) || status=$?
	rm "$work/troupe.yaml"
	[[ $said != *'"check" is not a valid flag'* ]] || return 0
	[[ $status = 0 && $said != *'unknown key'* ]] ||
		fail "$(sed "/^The settings are valid/d; s|--config-file[: ]*$work/troupe.yaml: ||" <<<"$said")"
}

install_package() {
	DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install "$work/troupe.deb" >/dev/null
	rm -r "$work"
}

# share DIR lets the service write the backup, with the drop-in in the input. Any other drop-in stays, and so does
# the owner of a directory that is in use.
share() {
	local text file=/etc/systemd/system/troupe.service.d/backup
	text=$(cat)
	if ! runuser -u troupe -- test -w "$1"; then
		[ -z "$(ls -A -I lost+found "$1")" ] && chown troupe "$1" ||
			fail "let the user troupe write $1, or give the backup an empty directory of its own"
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

stop() {
	disable
	systemctl stop troupe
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
	mark restore <<<"$4"
	rm -r "$2/apply-restore"
}

"$@"
