// Package sshhost runs commands as root on a host. It uses the system's ssh, with the user's configuration and host
// keys. The host needs bash, coreutils and flock, and also sudo unless the login is root. Nothing is installed there.
//
// # Protocol
//
// A session is one `ssh HOST bash`. Its standard input carries the fixed script session.bash, followed by requests. A
// request is a line with a verb and escaped words, which the host never evaluates as shell code:
//
//	hello SILENCE LOCK WHO  take the locks
//	input FILE              begin the next command's input, in FILE, or if FILE is empty in memory beside the lock
//	data SIZE               append the SIZE bytes after this line to that input
//	script SCRIPT           set the script for the following commands
//	run LIMIT ARGUMENT...   run the script with that input, for at most LIMIT seconds unless LIMIT is 0
//	ping                    do nothing, but keep the session alive
//
// In hello, SILENCE is the inactivity timeout in seconds, LOCK is the path of the lock, and WHO describes the lock's
// holder.
//
// A command starts only when all its input has arrived. The host responds with lines that begin with "troupe-apply".
// Other lines, such as a login banner, are skipped. The response to run is "done STATUS SIZE SIZE", followed by the
// command's standard output and standard error.
//
// # Two locks
//
// The first lock keeps out a second administrator. The host releases it as soon as the connection ends, or has been
// inactive for a minute.
//
// A running command is not killed when that happens, because an interrupted dpkg is worse than a finished one. The
// command holds the second lock, and the next session waits up to ten minutes for that lock. So an administrator who
// kills apply during an installation can run apply again at once, and the new run inspects the host only after dpkg has
// ended.
package sshhost
