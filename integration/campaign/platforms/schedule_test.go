//go:build kubernetes

package platforms

import (
	"sync"
	"testing"
)

var turn sync.Mutex

// takeTurn is for the tests that keep the CPU busy. One of them runs at a time, beside those that mostly wait.
func takeTurn(t *testing.T) {
	t.Parallel()
	turn.Lock()
	t.Cleanup(turn.Unlock)
}

func inParallel(t *testing.T, tests map[string]func(*testing.T)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
