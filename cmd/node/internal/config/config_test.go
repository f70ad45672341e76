package config

import (
	"testing"
	"time"
)

func TestDefault_IsValid(t *testing.T) {
	c := Default()
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	if got := DataDir(&c); got != "default.etcd" {
		t.Errorf("data directory %q", got)
	}
}

func TestLeaseTTLMin_IsOneAndAHalfElectionTimeoutsRoundedUp(t *testing.T) {
	c := Default()
	for _, x := range []struct {
		heartbeat, election time.Duration
		want                int64
	}{
		{100 * time.Millisecond, time.Second, 2},
		{100 * time.Millisecond, 5 * time.Second, 8},
		{10 * time.Millisecond, 50 * time.Millisecond, 1},
		{500 * time.Millisecond, 50 * time.Second, 75},
	} {
		c.Heartbeat, c.Election = x.heartbeat, x.election
		if got := LeaseTTLMin(&c); got != x.want {
			t.Errorf("heartbeat %v, election %v: minimum %d s, want %d s", x.heartbeat, x.election, got, x.want)
		}
	}
}

func TestLocalAddr_IsTheFirstAdvertisedNonLoopbackIP(t *testing.T) {
	c := Default()
	c.AdvertisePeerURLs = MustURLs("http://a.test:1,http://127.0.0.1:1,http://0.0.0.0:1,http://192.0.2.1:1")
	if got := LocalAddr(&c); got != nil {
		t.Errorf("without the feature gate: %v", got)
	}
	c.SetMemberLocalAddr = true
	if got := LocalAddr(&c); got == nil || got.String() != "192.0.2.1:0" {
		t.Errorf("with the feature gate: %v", got)
	}
}

func TestWALCatchUpBytes_IsOffByDefaultOnlyWithFewerCatchUpEntries(t *testing.T) {
	for _, x := range []struct {
		entries    uint64
		flag, want int64
	}{{5000, 0, 4 << 30}, {0, 0, 4 << 30}, {9000, 0, 4 << 30}, {100, 0, 0}, {100, 7, 7}, {5000, -1, 0}} {
		if got := WALCatchUpBytes(&Config{CatchUpEntries: x.entries, WALCatchUpBytes: x.flag}); got != x.want {
			t.Errorf("%+v: got %d", x, got)
		}
	}
}

func TestWALAvailablePercent_DoesNotLimitAnExplicitSize(t *testing.T) {
	for flag, want := range map[int64]int64{-1: 15, 0: 15, 4 << 30: 0} {
		if got := WALAvailablePercent(&Config{WALCatchUpBytes: flag}); got != want {
			t.Errorf("with %d: got %d", flag, got)
		}
	}
}

func TestMemberCatchUpBytes_RespectsALoweredMaxWALs(t *testing.T) {
	for _, x := range []struct {
		segments   int
		flag, want int64
	}{{5, 0, 4 << 30}, {0, 0, 4 << 30}, {2, 0, 0}, {2, 7, 7}} {
		if got := MemberCatchUpBytes(&Config{MaxWALs: x.segments, WALCatchUpBytes: x.flag}); got != x.want {
			t.Errorf("%+v: got %d", x, got)
		}
	}
}

func TestValidate_BoundsTheLeaderPriority(t *testing.T) {
	for priority, valid := range map[int]bool{-1: false, 0: true, 1000: true, 1001: false, 1 << 16: false} {
		c := Default()
		if c.LeaderPriority = priority; (c.Validate() == nil) != valid {
			t.Errorf("%d: %v", priority, c.Validate())
		}
	}
}
