//go:build slow

package kubernetes

import (
	"flag"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

func parseCapacity(t *testing.T, args string) (o Options) {
	t.Helper()
	set := flag.NewFlagSet("bench", flag.ContinueOnError)
	o.Declare(set)
	if err := set.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestResources_ScaleObjectsAndRates(t *testing.T) {
	for want, size := range map[float64]kubeSize{
		400: kubeReads, 560: kubeModest, 1400: kubeSmall, 5700: kubeLarge, 9500: kubeHuge,
	} {
		k := kubeRun{resources: size.resources(0.001, 1000)}
		if got := k.writesPerSecond(); math.Round(got) != want {
			t.Errorf("%s: %v writes a second, want %v", size.name, got, want)
		}
		keys := map[string]bool{}
		for _, r := range k.resources {
			for range podWrites * len(r.revisions) {
				keys[string(r.appendKey(nil, r.next()))] = true
			}
		}
		if objects := size.nodes/1000 + size.pods/1000 + size.events/1000; len(keys) != objects {
			t.Errorf("%s: the updates write %d keys, want %d", size.name, len(keys), objects)
		}
	}
}

func TestResources_PodsAreWrittenWhileYoungAndEventsExpireInOrder(t *testing.T) {
	all := kubeSmall.resources(0.1, 1)
	pods, events := all[1], all[2]
	written := map[int][]float64{}
	for n := range pods.writesIn(time.Minute) {
		pod := pods.next()
		written[pod] = append(written[pod], math.Round(float64(n)/pods.perSecond))
	}
	pod := pods.order(pods.writesIn(20 * time.Second))
	if want := []float64{20, 22, 24, 26, 28}; !slices.Equal(written[pod], want) {
		t.Errorf("a pod is written in the seconds %v, want %v", written[pod], want)
	}
	for want := range 100 {
		if got := events.next(); got != want {
			t.Fatalf("event %d is replaced before event %d", got, want)
		}
	}
}

func TestCapacityOptions_RefuseWhatCannotRun(t *testing.T) {
	for args, want := range map[string]string{
		"-interval 0s": "positive", "-rate -1": "positive", "-phases load,rest": "no phase",
	} {
		if _, err := parseCapacity(t, args).Choose(LargeName); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}
