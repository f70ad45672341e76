package disk

// Identity tells a file from its copies, also from one that has taken its path and its inode number. It outlasts
// writes, renames, reboots and block-level snapshots. 0 means that the file system cannot tell.
type Identity uint64

// IdentityOf returns the identity of a file that has a method Identity() (Identity, error), and otherwise 0.
func IdentityOf(f File) (Identity, error) {
	if m, ok := f.(interface{ Identity() (Identity, error) }); ok {
		return m.Identity()
	}
	return 0, nil
}
