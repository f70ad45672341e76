# The host's side of a session. doc.go describes the protocol.
#
# bash reads a pipe one command at a time. So the bash that sudo starts goes on with the next line, and the requests
# that follow the last line are left for serve.
printf '\ntroupe-apply login\n'
[ "$EUID" = 0 ] || exec sudo -n bash

say() { printf '\ntroupe-apply %s\n' "$*" || exit; }

# receive reads a request into verb and words.
receive() {
	local fields field
	read -r -t "$silence" -a fields || return
	verb=${fields[0]}
	words=()
	for field in "${fields[@]:1}"; do
		printf -v field %b "${field#=}"
		words+=("$field")
	done
}

# lock FILE WHO takes the session's lock as 9, and the lock of its commands as 8.
lock() {
	exec 9>>"$1" 8>>"$1.work" || exit
	flock -w 2 -E 75 9
	case $? in
	0) printf '%s, since %(%F %T %Z)T, as process %s\n' "$2" -1 $$ >"$1" ;;
	75) say locked "$(head -n 1 "$1")" && exit ;;
	*) exit 1 ;;
	esac
	until flock -w 1 8; do say busy; done
}

# begin FILE makes the next command's input, which is written as 7 and read as 6. It follows no link that somebody has
# put in a directory of theirs.
begin() {
	wait
	exec 7>&- 6<&-
	rm -f -- "$input" "$work"/{out,err}
	input=${1:-$work/in}
	{ rm -f -- "$input" && set -C && exec 7>"$input" 6</dev/fd/7; } 2>"$work/fault"
	set +C
}

# append SIZE consumes that many bytes, also if the disk is full. Unlike dd, head may read beyond them.
append() {
	timeout "$silence" dd bs="$1" count=1 iflag=fullblock status=none | {
		[ ! -s "$work/fault" ] && cat 2>"$work/fault" >&7 || cat >/dev/null
	}
	[ "${PIPESTATUS[0]}" = 0 ] || exit
}

# run LIMIT ARGUMENT... answers when the command has ended. What that leaves running holds no lock. After LIMIT
# seconds, timeout kills its whole process group and so itself, which also works if the command hangs in the kernel.
run() {
	local status=1 sizes
	exec 9>&- 7>&-
	if [ -s "$work/fault" ]; then
		cat "$work/fault" >"$work/err" 2>"$work/out"
	else
		umask 022
		timeout -s KILL "$1" bash --norc -euo pipefail -c "$script" troupe-apply "${@:2}" \
			<&6 >"$work/out" 2>"$work/err" 6<&- 8>&-
		status=$?
	fi
	mapfile -t sizes < <(stat -c %s "$work"/{out,err})
	say done $status "${sizes[@]}"
	head -c "${sizes[0]}" "$work/out"
	head -c "${sizes[1]}" "$work/err"
}

finish() {
	exec 9>&-
	wait
	rm -f -- "$input"
	rm -rf -- "$work"
}

serve() {
	local silence=60 verb words input work script
	export LC_ALL=C PATH=$PATH:/usr/sbin:/sbin
	umask 077
	cd / || exit
	say root
	receive && [ "$verb" = hello ] || exit
	silence=${words[0]}
	lock "${words[@]:1}"
	work=${words[1]}.files
	input=$work/in
	rm -rf -- "$work" && mkdir -- "$work" || exit
	trap finish EXIT
	trap exit HUP PIPE TERM
	say ready
	while receive; do
		case $verb in
		ping) ;;
		input) begin "${words[0]}" ;;
		data) append "${words[0]}" ;;
		script) script=${words[0]} ;;
		run) run "${words[@]}" & ;;
		*) exit 1 ;;
		esac
	done
	exit
}

serve
