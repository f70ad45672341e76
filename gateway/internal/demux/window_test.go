package demux

import (
	"fmt"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"
)

// starve splits the connection. The HTTP server uses up the window, and then 100 bytes of stream 1 must wait.
func (f *fixture) starve(t *testing.T) {
	f.split(t)
	_ = f.http.WriteData(3, false, make([]byte, windowInitial))
	f.client.want(t, "data 3 65535 false")
	_ = f.grpc.WriteData(1, false, make([]byte, 100))
	f.client.want(t)
}

// trailers ends a stream.
func (p *peer) trailers(stream uint32) {
	const status200 = 0x88 // from HPACK's static table
	_ = p.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte{status200}, EndStream: true,
		EndHeaders: true})
}

func TestWindow_OnlyDataWaitsForIt(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.starve(t)
		f.client.headers(5, "grpc")
		f.client.headers(7, "grpc")
		f.client.headers(9, "grpc")
		_ = f.client.WriteSettings()
		synctest.Wait()
		_ = f.http.WriteSettingsAck()
		_ = f.grpc.WriteSettingsAck()
		_ = f.grpc.WritePing(true, [8]byte{})
		_ = f.grpc.WriteWindowUpdate(0, 7)
		_ = f.grpc.WriteWindowUpdate(1, 8)
		f.grpc.trailers(5)
		_ = f.grpc.WriteRSTStream(7, http2.ErrCodeInternal)
		_ = f.grpc.WriteData(9, true, nil)
		_ = f.grpc.WriteGoAway(streamIDMax, http2.ErrCodeNo, nil)
		f.client.want(t, "settings ack=true", "PING", "window 0 7", "window 1 8", "headers 5 200", "reset 7 INTERNAL_ERROR",
			"data 9 0 true", "goaway 2147483647 NO_ERROR")
	})
}

func TestWindow_AStreamKeepsItsOrderAndStreamsTakeTurns(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.starve(t)
		f.client.headers(5, "grpc")
		synctest.Wait()
		_ = f.grpc.WriteData(1, false, make([]byte, 10))
		f.grpc.trailers(1)
		_ = f.grpc.WriteRSTStream(1, http2.ErrCodeNo)
		_ = f.grpc.WriteData(5, false, make([]byte, 5))
		_ = f.grpc.WriteData(5, true, nil)
		f.client.want(t)
		_ = f.client.WriteWindowUpdate(0, 60)
		f.client.want(t, "data 1 60 false")
		_ = f.client.WriteWindowUpdate(0, 55)
		f.client.want(t, "data 1 40 false", "data 5 5 false", "data 5 0 true", "data 1 10 false", "headers 1 200",
			"reset 1 NO_ERROR")
	})
}

func TestWindow_AResetDiscardsHeldData(t *testing.T) {
	for name, reset := range map[string]func(*testing.T, *fixture){
		"by the client": func(t *testing.T, f *fixture) {
			_ = f.client.WriteRSTStream(1, http2.ErrCodeCancel)
			f.grpc.want(t, "reset 1 CANCEL")
		},
		"by the server": func(t *testing.T, f *fixture) {
			_ = f.grpc.WriteRSTStream(1, http2.ErrCodeCancel)
			f.client.want(t, "reset 1 CANCEL")
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, true, func(t *testing.T, f *fixture) {
				f.starve(t)
				reset(t, f)
				_ = f.client.WriteWindowUpdate(0, windowInitial)
				f.client.want(t)
				f.grpc.want(t, "window 0 100")
			})
		})
	}
}

func TestWindow_HeldDataArrivesBeforeASmallerStreamWindowIsAcknowledged(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.starve(t)
		_ = f.client.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1})
		synctest.Wait()
		_ = f.grpc.WriteSettingsAck()
		_ = f.http.WriteSettingsAck()
		f.client.want(t)
		_ = f.client.WriteWindowUpdate(0, 100)
		f.client.want(t, "data 1 100 false", "settings ack=true")
	})
}

func TestWindow_ALargeOneIsPassedOnInPortions(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.split(t)
		_ = f.client.WriteWindowUpdate(0, 1<<30)
		f.http.want(t, fmt.Sprint("window 0 ", creditBytes-windowInitial))
		for range 3 {
			_ = f.http.WriteData(3, false, make([]byte, creditBytes))
			f.http.want(t, fmt.Sprint("window 0 ", creditBytes))
		}
	})
}

func TestWindow_AServerWaitsWhileTooMuchIsHeld(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.starve(t)
		written := make(chan error, 1)
		go func() { written <- f.grpc.WriteData(1, false, make([]byte, heldBytesMax)) }()
		if synctest.Wait(); len(written) > 0 {
			t.Fatal("the write has returned")
		}
		_ = f.client.WriteWindowUpdate(0, 2*heldBytesMax)
		f.client.want(t, "data 1 100 false", fmt.Sprint("data 1 ", heldBytesMax, " false"))
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}

func TestClose_AfterADrainWaitsForHeldData(t *testing.T) {
	run(t, true, func(t *testing.T, f *fixture) {
		f.starve(t)
		f.grpc.trailers(1)
		_ = f.http.WriteGoAway(3, http2.ErrCodeNo, nil)
		_ = f.grpc.WriteGoAway(1, http2.ErrCodeNo, nil)
		_ = f.http.conn.Close()
		go func() { _ = f.grpc.conn.Close() }()
		f.client.want(t, "goaway 2147483647 NO_ERROR")
		_ = f.client.WriteWindowUpdate(0, 100)
		f.client.want(t, "data 1 100 false", "headers 1 200", "closed")
	})
}
