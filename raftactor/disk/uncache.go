package disk

// Uncache drops a file's pages from the page cache, so that the next reads come from the disk. It is only a hint: it
// does nothing for a file without a method Uncache(), nor for pages that are not written yet.
func Uncache(f File) {
	if m, ok := f.(interface{ Uncache() }); ok {
		m.Uncache()
	}
}
