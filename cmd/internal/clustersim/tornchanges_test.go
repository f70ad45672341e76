package clustersim

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	gproto "google.golang.org/protobuf/proto"
)

// tearBehindChanges may take the power away during a write to the WAL, so that two membership changes survive without
// the commit index behind them. It then does not return. Random power losses do that in about one seed of a thousand.
func (f slowFile) tearBehindChanges(data []byte, offset int64) {
	w := f.p.w
	if !*general || !w.faulty || w.mix.faults == 0 || f.kind != "segment" {
		return
	}
	end := endOfSecondChange(data)
	if end == 0 || w.oneIn(2) {
		return
	}
	must(f.File.WriteAt(data[:end], offset))
	if err := f.File.Sync("torn write"); err != nil {
		panic(err)
	}
	w.note("power loss behind two membership changes", f.p.member)
	f.p.exit(true, w.upTo(w.cfg.Election))
	w.suspend()
}

// endOfSecondChange returns where the first change ends that follows another in these frames of the WAL, or 0. The
// founding entries count as one change.
func endOfSecondChange(frames []byte) int {
	const headerBytes, lengthMask, alignment = 8, 1<<56 - 1, 8
	changed := false
	for at := 0; at+headerBytes <= len(frames); {
		length := int(binary.LittleEndian.Uint64(frames[at:]) & lengthMask)
		begin := at + headerBytes
		at = begin + (length+alignment-1)/alignment*alignment
		if at > len(frames) {
			return 0
		}
		entry := entryOfRecord(frames[begin : begin+length])
		if entry.GetType() == raftpb.EntryNormal {
			continue
		}
		if changed && entry.GetTerm() > 1 {
			return at
		}
		changed = true
	}
	return 0
}

// entryOfRecord returns nil unless the record holds an entry. Its fields are a type, a checksum and the data.
func entryOfRecord(record []byte) *raftpb.Entry {
	const typeOfEntry, dataField = 2, 3
	if len(record) < 2 || record[1] != typeOfEntry {
		return nil
	}
	for {
		field, _, length := protowire.ConsumeField(record)
		if length < 0 {
			return nil
		}
		if field == dataField {
			break
		}
		record = record[length:]
	}
	data, _ := protowire.ConsumeBytes(record[protowire.SizeTag(dataField):])
	entry := &raftpb.Entry{}
	if gproto.Unmarshal(data, entry) != nil {
		return nil
	}
	return entry
}
