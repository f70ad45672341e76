package checksum

import "slices"

// Builder collects the checksums of records, from which Merge makes a Table. The records are added in runs, and the
// records of one run are adjacent in the key bucket. The zero value is ready to use.
type Builder struct {
	chunks []chunk
	open   chunk // the chunk being filled; its entries slice is reused for the next chunk
}

// Add appends the checksum of a record. The record must directly follow the previously added record, unless it is the
// first of a run.
func (b *Builder) Add(p Position, crc CRC) {
	offset, fits := b.open.offsetOf(p)
	if n := len(b.open.entries); n == 0 || n == chunkEntriesMax || !fits {
		b.EndRun()
		b.open.first = p
		offset = 0
	}
	b.open.entries = append(b.open.entries, newEntry(offset, crc))
}

// EndRun ends the current run of adjacent records, so the next record that is added may have any position.
func (b *Builder) EndRun() {
	if len(b.open.entries) > 0 {
		b.chunks = append(b.chunks, chunk{first: b.open.first, entries: slices.Clone(b.open.entries)})
		b.open.entries = b.open.entries[:0]
	}
}

// addChunk appends the records of c, a chunk of the old table. If b is already filling a chunk and they all fit into
// it, addChunk copies them there, because deletions would otherwise leave ever smaller chunks. Otherwise the new table
// shares c with the old table.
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

// Merge makes one table from the runs of all builders, and empties the builders. The runs must not overlap.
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
		runs[i] = chunk{} // free each run at once, or the whole table would be in memory twice
	}
	return b.table()
}

// Edit is a change to a Table. It stores or deletes the checksum of one record.
type Edit struct {
	Position Position
	CRC      CRC
	Delete   bool
}

// With returns a new table that is t with the edits applied, and the amount that the edits add to the Sum of the
// table's records. If several edits have the same position, the last of them counts. With may reorder the slice edits.
func (t *Table) With(edits []Edit) (edited *Table, added Sum) {
	if len(edits) == 0 {
		return t, 0
	}
	byPosition := func(a, b Edit) int { return a.Position.compare(b.Position) }
	if !slices.IsSortedFunc(edits, byPosition) {
		slices.SortStableFunc(edits, byPosition)
	}
	// Also rewrite the chunk (a block of the table's entries) before the first edited chunk. A compaction deletes in
	// several steps, and this joins the small chunk that the previous step has left with the records that this step
	// leaves.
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

// rewrite adds the records of c, a chunk of the old table, to the new table, except for those that an edit replaces or
// deletes. It also applies all edits up to the last record of c, in order.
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
