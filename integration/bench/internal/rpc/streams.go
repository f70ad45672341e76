package rpc

import "fmt"

// ReceiveAll reads a stream until each of its watches has one event for every revision from first to last.
func ReceiveAll(receive func() (WatchAnswer, error), watches int, first, last int64) error {
	seen := map[int64]int64{}
	for watches > 0 {
		a, err := receive()
		next := first + seen[a.watchID]
		switch {
		case err != nil:
			return err
		case a.Canceled:
			return fmt.Errorf("watch %d was canceled before revision %d", a.watchID, next)
		case a.events == 0:
			continue
		case !a.ordered || a.first != next || a.Last != next+int64(a.events)-1 || a.Last > last:
			return fmt.Errorf("expected revision %d, received %+v", next, a)
		}
		seen[a.watchID] += int64(a.events)
		if a.Last == last {
			watches--
		}
	}
	return nil
}
