package transport

import (
	"fmt"
	"sync"

	"github.com/rs/zerolog"
)

// describeClose adds an explanation to an error that means that the peer closed the connection, such as a bare EOF.
func describeClose(err error) error {
	if closedByPeer(err) {
		return fmt.Errorf("the peer closed the connection: %w", err)
	}
	return err
}

// limitedLog limits the rate of log lines by topic. Topics must be constants, so that the map stays small.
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

// change starts a log line about a change of state. Its rate limit is so high that only a flapping connection reaches
// it.
func (l *limitedLog) change(level zerolog.Level, topic string) *zerolog.Event {
	return l.event(level, topic, 12)
}

// event starts a log line. After burst calls for the topic within logInterval it returns nil, which zerolog treats as
// a disabled event.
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
