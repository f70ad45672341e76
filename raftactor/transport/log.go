package transport

import (
	"fmt"
	"sync"

	"github.com/rs/zerolog"
)

// describeClose explains an error such as a bare EOF.
func describeClose(err error) error {
	if closedByPeer(err) {
		return fmt.Errorf("the peer closed the connection: %w", err)
	}
	return err
}

// limitedLog limits the rate of log lines by topic. Topics are constants, which bounds the map.
type limitedLog struct {
	zerolog.Logger
	mu     sync.Mutex
	topics map[string]*zerolog.BurstSampler
}

func newLimitedLog(log zerolog.Logger) *limitedLog {
	return &limitedLog{Logger: log, topics: map[string]*zerolog.BurstSampler{}}
}

// problem starts a warning about a condition that persists.
func (l *limitedLog) problem(topic string) *zerolog.Event {
	return l.event(zerolog.WarnLevel, topic, 1)
}

// change starts a line about a change of state. Only a flapping connection reaches its limit.
func (l *limitedLog) change(level zerolog.Level, topic string) *zerolog.Event {
	return l.event(level, topic, 12)
}

// event returns nil, which zerolog treats as a disabled event, after burst calls within logInterval.
func (l *limitedLog) event(level zerolog.Level, topic string, burst uint32) *zerolog.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.topics[topic] == nil {
		l.topics[topic] = &zerolog.BurstSampler{Burst: burst, Period: logInterval}
	}
	if !l.topics[topic].Sample(level) {
		return nil
	}
	return l.WithLevel(level)
}
