package checksum

import "slices"

// Builder collects runs of adjacent records for Merge. The zero value is ready.
type Builder struct {
	chunks []chunk
	open   chunk // its entries are a buffer that the next chunk reuses
}

// Add appends the record that directly follows the previous one, or begins a run.
func (b *Builder) Add(p Position, crc CRC) {
	offset, fits := b.open.offsetOf(p)
	if n := len(b.open.entries); n == 0 || n == chunkEntriesMax || !fits {
		b.EndRun()
		b.open.first = p
		offset = 0
	}
	b.open.entries = append(b.open.entries, newEntry(offset, crc))
}

// EndRun says that the next record may lie anywhere.
func (b *Builder) EndRun() {
	if len(b.open.entries) > 0 {
		b.chunks = append(b.chunks, chunk{first: b.open.first, entries: slices.Clone(b.open.entries)})
		b.open.entries = b.open.entries[:0]
	}
}

// addChunk shares a chunk, unless it fits into the open one. Otherwise deletions would leave ever smaller chunks.
func (b *Builder) addChunk(c *chunk) {
	if n := len(b.open.entries); n > 0 && n+len(c.entries) <= chunkEntriesMax {
		if _, fits := b.open.offsetOf(c.position(len(c.entries) - 1)); fits {
			b.addEntries(c)
			return
		}
	}
	b.EndRun()
	b.chunks = append(b.chunks, *c)
}

func (b *Builder) addEntries(c *chunk) {
	for i := range c.entries {
		b.Add(c.position(i), c.entries[i].crc())
	}
}

func (b *Builder) table() *Table {
	b.EndRun()
	return &Table{chunks: b.chunks}
}

// Merge makes a table of runs that do not overlap, and empties the builders.
func Merge(parts ...*Builder) *Table {
	var runs []chunk
	for _, part := range parts {
		runs = append(runs, part.table().chunks...)
		*part = Builder{}
	}
	slices.SortFunc(runs, func(a, b chunk) int { return a.first.compare(b.first) })
	var b Builder
	for i := range runs {
		b.addEntries(&runs[i])
		runs[i] = chunk{} // or the table would be in memory twice
	}
	return b.table()
}

// Edit stores or deletes one record.
type Edit struct {
	Position Position
	CRC      CRC
	Delete   bool
}

// With returns the table after the edits, and what they add to its Sum. Of several edits at one position the last
// counts. It reorders the slice.
func (t *Table) With(edits []Edit) (edited *Table, added Sum) {
	if len(edits) == 0 {
		return t, 0
	}
	byPosition := func(a, b Edit) int { return a.Position.compare(b.Position) }
	if !slices.IsSortedFunc(edits, byPosition) {
		slices.SortStableFunc(edits, byPosition)
	}
	// The chunk before the first edit is rewritten too, so that the steps of a compaction join what they leave.
	untouched := max(0, chunkOf(t.chunks, edits[0].Position)-1)
	e := editor{edits: edits}
	e.open.entries = make([]entry, 0, chunkEntriesMax)
	e.chunks = make([]chunk, untouched, len(t.chunks)+len(edits)/chunkEntriesMax+1)
	copy(e.chunks, t.chunks)
	for i := untouched; i < len(t.chunks); i++ {
		hasEdits := len(e.edits) > 0 && (i == len(t.chunks)-1 || e.edits[0].Position.less(t.chunks[i+1].first))
		if hasEdits || i == untouched {
			e.rewrite(&t.chunks[i])
		} else {
			e.addChunk(&t.chunks[i])
		}
	}
	for len(e.edits) > 0 {
		e.applyNext()
	}
	return e.table(), e.added
}

// editor merges sorted edits into the chunks of a table.
type editor struct {
	Builder
	edits []Edit
	added Sum
}

// rewrite adds the records of a chunk that no edit replaces, and the edits before them.
func (e *editor) rewrite(c *chunk) {
	for i := range c.entries {
		p := c.position(i)
		replaced := false
		for len(e.edits) > 0 && !p.less(e.edits[0].Position) {
			replaced = e.edits[0].Position == p
			e.applyNext()
		}
		if replaced {
			e.added -= c.entries[i].crc().Term()
		} else {
			e.Add(p, c.entries[i].crc())
		}
	}
}

func (e *editor) applyNext() {
	edit := e.edits[0]
	e.edits = e.edits[1:]
	overruled := len(e.edits) > 0 && e.edits[0].Position == edit.Position
	if !edit.Delete && !overruled {
		e.Add(edit.Position, edit.CRC)
		e.added += edit.CRC.Term()
	}
}
