package keytree

import (
	"encoding/binary"
	"slices"
)

// record is one key of a leaf, with its data. A record is encoded as three varints, followed by the bytes of suffix and
// of data. The varints are shared, len(suffix), and a tag. The tag is 2*len(data), plus 1 if hasRef is true.
type record struct {
	// shared is the length of the longest prefix that the key has in common with the previous key of the leaf.
	shared       int
	suffix, data []byte
	hasRef       bool
}

// header decodes the three varints of the record that begins at the offset at. body is the offset of the record's
// suffix.
func header(records []byte, at int) (shared, suffix, tag, body int) {
	if h := records[at : at+3]; h[0]|h[1]|h[2] < 0x80 {
		return int(h[0]), int(h[1]), int(h[2]), at + 3
	}
	var fields [3]int
	for i := range fields {
		field, n := binary.Uvarint(records[at:])
		fields[i], at = int(field), at+n
	}
	return fields[0], fields[1], fields[2], at
}

// decode returns the record that begins at the offset at, and the offset of the next record.
func decode(records []byte, at int) (r record, next int) {
	shared, suffix, tag, body := header(records, at)
	data := body + suffix
	next = data + tag>>1
	return record{shared, records[body:data], records[data:next], tag&1 != 0}, next
}

func (r record) appendTo(to []byte) []byte {
	tag := uint64(len(r.data)) << 1
	if r.hasRef {
		tag++
	}
	to = binary.AppendUvarint(binary.AppendUvarint(to, uint64(r.shared)), uint64(len(r.suffix)))
	return append(append(binary.AppendUvarint(to, tag), r.suffix...), r.data...)
}

// sharing returns r for a new predecessor with which it shares the given number of bytes. That number must be at least
// r.shared.
func (r record) sharing(shared int) record {
	r.shared, r.suffix = shared, r.suffix[shared-r.shared:]
	return r
}

func commonPrefix(a, b []byte) int {
	n, i := min(len(a), len(b)), 0
	for i+8 <= n && binary.LittleEndian.Uint64(a[i:]) == binary.LittleEndian.Uint64(b[i:]) {
		i += 8
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}

// position is where a key is in a leaf, or where it would be inserted.
type position struct {
	// offset is the position in the leaf's records, in bytes. keys and refs count the keys and the references before that
	// position.
	offset, keys, refs int
	// before is the length of the prefix that the key shares with the record before offset. after is the length of the
	// prefix that the key shares with the record at offset.
	before, after int
	found         bool
}

// seek finds the position of key in a leaf, without reconstructing the leaf's prefix-compressed keys. It tracks the
// length of the prefix that key shares with the previous record. A record that shares a longer prefix with the previous
// record is less than key. A record that shares a shorter prefix is greater than key. Only a record that shares a
// prefix of the same length needs a comparison of bytes.
func (n *node[R]) seek(key []byte) position {
	records := n.records
	offset, keys, refs, before := 0, 0, 0, 0
	for offset < len(records) {
		shared, size, tag, body := header(records, offset)
		if shared < before {
			return position{offset, keys, refs, before, shared, false}
		}
		if shared == before {
			rest, suffix := key[shared:], records[body:body+size]
			same := commonPrefix(rest, suffix)
			if same == len(rest) || same < size && suffix[same] > rest[same] {
				return position{offset, keys, refs, before, shared + same, same == size}
			}
			before += same
		}
		offset, keys, refs = body+size+tag>>1, keys+1, refs+tag&1
	}
	return position{offset, keys, refs, before, 0, false}
}

// editBytes is the size of the stack buffer in which changed records are encoded.
const editBytes = 256

// splice replaces n.records[from:to] by the bytes in with. Most leaves are written only once between two copies of the
// tree. So the first write after a copy allocates only the size that it needs, and only a second write allocates spare
// capacity.
func (n *node[R]) splice(from, to int, with []byte) {
	size := len(n.records) - (to - from) + len(with)
	if n.borrowed || size > cap(n.records) || size < cap(n.records)/4 {
		if !n.borrowed && size > cap(n.records) {
			size += min(size, leafBytesMax/8)
		}
		records := append(slices.Grow([]byte(nil), size), n.records[:from]...)
		n.records, n.borrowed = append(append(records, with...), n.records[to:]...), false
		return
	}
	tail := n.records[to:]
	n.records = n.records[:size]
	copy(n.records[from+len(with):], tail)
	copy(n.records[from:], with)
}

// setInLeaf inserts or replaces a key in a leaf. It returns the key's previous reference, and whether the key existed.
func (n *node[R]) setInLeaf(key, data []byte, ref R) (replaced R, found bool) {
	var none R
	var buffer [editBytes]byte
	p := n.seek(key)
	r := record{p.before, key[p.before:], data, ref != none}
	var old record
	end := p.offset
	if end < len(n.records) {
		old, end = decode(n.records, end)
	}
	hadRef := p.found && old.hasRef
	if hadRef {
		replaced = n.refs[p.refs]
	}
	switch {
	case hadRef && r.hasRef:
		n.refs[p.refs] = ref
		if string(old.data) == string(data) {
			return replaced, true
		}
	case hadRef:
		n.deleteRef(p.refs)
	case r.hasRef:
		if !n.borrowed && len(n.refs) == cap(n.refs) {
			n.refs = slices.Grow(n.refs, n.keys-len(n.refs))
		}
		n.refs = slices.Insert(n.refs, p.refs, ref)
	}
	edit := r.appendTo(buffer[:0])
	if !p.found && end > p.offset {
		edit = old.sharing(p.after).appendTo(edit)
	}
	n.splice(p.offset, end, edit)
	return replaced, p.found
}

// deleteInLeaf removes a key from a leaf. The key must be in the leaf.
func (n *node[R]) deleteInLeaf(key []byte) {
	var buffer [editBytes]byte
	p := n.seek(key)
	old, end := decode(n.records, p.offset)
	if old.hasRef {
		n.deleteRef(p.refs)
	}
	edit := buffer[:0]
	if end < len(n.records) {
		if next, after := decode(n.records, end); next.shared > old.shared {
			var suffix [editBytes]byte
			next.suffix = append(append(suffix[:0], key[old.shared:next.shared]...), next.suffix...)
			next.shared = old.shared
			edit, end = next.appendTo(edit), after
		}
	}
	n.splice(p.offset, end, edit)
}

func (n *node[R]) deleteRef(i int) {
	n.refs = slices.Delete(n.refs, i, i+1)
	if len(n.refs) == 0 {
		n.refs = nil
	}
}

// keyAt reconstructs the leaf's i-th key in buffer, which must be empty. It also returns the offset of that key's
// record, and the number of references before the record.
func (n *node[R]) keyAt(i int, buffer []byte) (key []byte, offset, refs int) {
	for key = buffer; ; i-- {
		r, next := decode(n.records, offset)
		key = append(key[:r.shared], r.suffix...)
		if i == 0 {
			return key, offset, refs
		}
		offset = next
		if r.hasRef {
			refs++
		}
	}
}

// splitLeaf moves the upper half of the keys to a new leaf. It returns that leaf, and the shortest separator that lies
// between the two halves.
func (n *node[R]) splitLeaf() (separator string, right *node[R]) {
	var keyBuffer, buffer [editBytes]byte
	half := n.keys / 2
	key, offset, refs := n.keyAt(half, keyBuffer[:0])
	first, next := decode(n.records, offset)
	separator = string(key[:first.shared+1])
	first.shared, first.suffix = 0, key
	right = &node[R]{
		owner: n.owner, keys: n.keys - half, deleted: countDeleted(n.refs[refs:]...), refs: slices.Concat(n.refs[refs:]),
		records: slices.Concat(first.appendTo(buffer[:0]), n.records[next:]),
	}
	n.keys, n.deleted, n.refs = half, n.deleted-right.deleted, slices.Concat(n.refs[:refs])
	n.records, n.borrowed = slices.Clone(n.records[:offset]), false
	return separator, right
}

// joinLeaf appends the keys of right, which must be the next leaf, to n. Neither leaf may be empty.
func (n *node[R]) joinLeaf(right *node[R]) {
	var keyBuffer, buffer [editBytes]byte
	last, _, _ := n.keyAt(n.keys-1, keyBuffer[:0])
	first, next := decode(right.records, 0)
	first = first.sharing(commonPrefix(last, first.suffix))
	n.records, n.borrowed = slices.Concat(n.records, first.appendTo(buffer[:0]), right.records[next:]), false
	n.refs = slices.Concat(n.refs, right.refs)
}

// ascendLeaf calls f for each key of the leaf whose record is at or after the offset from, until f returns false. It
// reconstructs the keys in the buffer key, and returns that buffer for reuse in the next leaf.
func (n *node[R]) ascendLeaf(from int, key []byte, f func(key, data []byte, ref R) bool) (_ []byte, more bool) {
	records, refs := n.records, n.refs
	for offset := 0; offset < len(records); {
		shared, size, tag, body := header(records, offset)
		key = append(key[:shared], records[body:body+size]...)
		var ref R
		if tag&1 != 0 {
			ref, refs = refs[0], refs[1:]
		}
		next := body + size + tag>>1
		if offset >= from && !f(key, records[body+size:next], ref) {
			return key, false
		}
		offset = next
	}
	return key, true
}
