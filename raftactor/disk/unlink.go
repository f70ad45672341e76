package disk

// Unlink removes a file as Disk.Remove does. If d has a method Unlink(path string) (File, error), it may return the
// file, still open. Nobody else then links to it or has it open, and it holds its space until the caller truncates or
// closes it. Otherwise the File is nil.
func Unlink(d Disk, path string) (File, error) {
	if m, ok := d.(unlinker); ok {
		return m.Unlink(path)
	}
	return nil, d.Remove(path)
}

type unlinker interface {
	Unlink(path string) (File, error)
}
