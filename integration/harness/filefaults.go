package harness

// FileOperation is a system call that a server is about to make on a file or a directory.
type FileOperation struct {
	// Call is the kind of call, such as "open", "read" or "sync".
	Call string
	// Path is absolute. Of a rename it is the old name.
	Path string
}

func (o FileOperation) String() string { return o.Call + " " + o.Path }

// FileFaults decides whether an operation fails with EIO, without having had any effect. The server's thread waits
// meanwhile. The calls for one process come one at a time. Reads through a memory mapping are not seen.
type FileFaults func(FileOperation) (fail bool)

// SetFileFaults puts the file operations of the next starts under the control of faults. nil ends that. It does not go
// together with Options.SlowDisk. A test calls RequireFileFaults first.
func (s *Server) SetFileFaults(faults FileFaults) { s.faults = faults }
