package wal

// Meter times a log's I/O. Each method is called before an operation. The function that it returns is called after
// the operation has succeeded.
type Meter interface {
	StartWrite(bytes int) (done func())
	StartSync() (done func())
}

// SetMeter reports later writes and syncs to m, which must not be nil.
func (l *Log) SetMeter(m Meter) { l.meter = m }

type noMeter struct{}

func (noMeter) StartWrite(int) func() { return func() {} }
func (noMeter) StartSync() func()     { return func() {} }
