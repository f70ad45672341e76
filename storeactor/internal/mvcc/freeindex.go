package mvcc

// FreeIndex drops the machine's index, to free memory for the index of a snapshot that is about to be installed. The
// machine must not execute or compact anything afterwards.
func (m *Machine) FreeIndex() {
	m.tree = nil
	m.tally.due = nil
}

// HasIndex reports whether a state has the in-memory index of keys, without which its keys cannot be read. A state
// lacks the index only while a snapshot is being installed. The next state with a higher applied raft index has the
// index of keys again.
func HasIndex(s *State) bool { return s.tree != nil }
