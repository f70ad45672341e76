package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReserve_TheFirstResponseOfACallWaitsInAPoolThatIsOverdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := start(t, nil)
		write, read := g.Reserver(t.Context(), Response), g.Reserver(t.Context(), Response)
		huge := write.Take(2 * capacity)
		time.AfterFunc(time.Second, huge.Release)
		if err := read.Reserve(within(t), mib); err != nil || g.Used(Response) != mib {
			t.Errorf("%v, with %d bytes reserved", err, g.Used(Response))
		}
	})
}
