package raftactor

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// ReachBackInLog extends r, which InspectLog has read from dir, with earlier entries. The result has all entries after
// index, as far as the WAL's segments still hold them. Its After field shows how far back the entries reach.
func ReachBackInLog(d Disk, dir string, r *Recovered, index proto.Index) (*Recovered, error) {
	return wal.ReachBack(d, dir, r, index)
}

// registerExtent registers the gauges for the range of entries in the WAL, which troupectl doctor uses to compare the
// members' logs. r may be nil.
func registerExtent(r prometheus.Registerer, log *Log) error {
	if r == nil {
		return nil
	}
	gauge := func(name, help string, value func() float64) error {
		return r.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	return errors.Join(
		gauge("troupe_wal_first_index", "The index from which the WAL holds all entries.",
			func() float64 { return float64(log.Extent().HeldAfter + 1) }),
		gauge("troupe_wal_last_index", "The index of the WAL's last entry, committed or not.",
			func() float64 { return float64(log.Extent().Last) }),
		gauge("troupe_wal_last_term", "The term of the WAL's last entry.",
			func() float64 { return float64(log.Extent().LastTerm) }),
	)
}
