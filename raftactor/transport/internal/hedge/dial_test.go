package hedge

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDial_PassesAttemptsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := Dial(t.Context(), time.Second, func(ctx context.Context) (net.Conn, error) {
			if time.Since(began) < 2500*time.Millisecond {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			conn, _ := net.Pipe()
			return conn, nil
		})
		if err != nil || time.Since(began) != 3*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestDial_CostsASlowLinkNoTimeAndClosesTheSurplus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, far := time.Now(), make(chan net.Conn, 2)
		_, err := Dial(t.Context(), time.Second, func(context.Context) (net.Conn, error) {
			time.Sleep(1500 * time.Millisecond)
			conn, other := net.Pipe()
			far <- other
			return conn, nil
		})
		if err != nil || time.Since(began) != 1500*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		<-far
		if _, err := (<-far).Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the second connection: %v", err)
		}
	})
}

func TestDial_FailsOnlyWithTheFirstAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, errFirst := time.Now(), errors.New("timed out")
		_, err := Dial(t.Context(), time.Second, func(context.Context) (net.Conn, error) {
			if time.Since(began) > 0 {
				return nil, errors.New("refused")
			}
			time.Sleep(2500 * time.Millisecond)
			return nil, errFirst
		})
		if !errors.Is(err, errFirst) {
			t.Errorf("got %v", err)
		}
	})
}
