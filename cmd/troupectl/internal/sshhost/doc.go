// Package sshhost runs commands as root on a host, through the system's ssh with the user's configuration and host
// keys. The host needs bash, coreutils and flock, and sudo unless the login is root. Nothing is installed there.
//
// # Protocol
//
// A session is one `ssh HOST bash`. Its standard input carries session.bash, which is a constant, and then requests. A
// request is a line with a verb and escaped words, which the host never evaluates:
//
//	hello SILENCE LOCK WHO   take the locks
//	input FILE               begin the next command's input, in FILE or else beside the lock, which is in memory
//	data SIZE                append the SIZE bytes after this line to it
//	script SCRIPT            set the script of the following commands
//	run LIMIT ARGUMENT...    run the script with that input, for at most LIMIT seconds unless that is 0
//	ping                     nothing
//
// So a command starts only when all its input has arrived. The host answers with lines that begin with "troupe-apply".
// Other lines, such as a banner, are skipped. The answer to run is "done STATUS SIZE SIZE", and then the two outputs.
//
// # Two locks
//
// The first lock excludes a second administrator. It is free as soon as the connection ends, or has been silent for a
// minute. That does not cut a command short, because half a run of dpkg is worse than a whole one. The command keeps
// the second lock, for which the next session waits. So whoever kills apply during an installation can run it again at
// once, and the new run reads the host only when dpkg has ended.
package sshhost
