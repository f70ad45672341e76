//go:build long

package sweep

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/proto"
	"troupe/storeactor"
)

// A member scrubs only once a day. So the test's program runs once more, and scrubs a member's database with the
// member's code. It prints each step as a line, and waits for a line before it goes on.

// scrubVariable makes the test's program scrub the database at that path.
const scrubVariable = "TROUPE_SWEEP_SCRUB"

// The lines of the scrubbing process. The last three are results, and an error follows on their line.
const (
	scrubOpened, scrubWaits                 = "opened", "waits"
	scrubPassed, scrubUnknown, scrubAccuses = "passed", "unknown", "accuses"
)

// scrubAsTold scrubs until its input ends.
func scrubAsTold(path string) error {
	file, err := storeactor.OpenBoltFile(path, storeactor.BoltOptions{})
	if err != nil {
		return err
	}
	scrubber, ok := file.(interface {
		Scrub(pause func(least time.Duration) error) error
	})
	if !ok {
		return errors.New("the database cannot be scrubbed")
	}
	input := bufio.NewScanner(os.Stdin)
	say := func(line string) bool {
		fmt.Println(strings.ReplaceAll(line, "\n", "; "))
		return input.Scan()
	}
	for line := scrubOpened; say(line); {
		err := scrubber.Scrub(func(least time.Duration) error {
			if least > 0 {
				say(scrubWaits)
			}
			return nil
		})
		_, found := proto.FindingOf(err)
		switch {
		case err == nil:
			line = scrubPassed
		case found || errors.Is(err, storeactor.ErrFileDamaged):
			line = fmt.Sprint(scrubAccuses, " ", err)
		default:
			line = fmt.Sprint(scrubUnknown, " ", err)
		}
	}
	return nil
}

func TestSweep_Scrub(t *testing.T) {
	c := newCampaign(t, shortScrubStride)
	const values, valueBytes = 300, 3000 // more leaves than one step of a scrub reads
	s := newSite(t, layout{members: 1, victims: 1})
	for i := range values {
		s.put(fmt.Sprint("filler-", i), strings.Repeat("f", valueBytes))
	}
	value := s.write()
	s.members[0].Terminate(t)
	content, err := os.ReadFile(s.members[0].databasePath())
	must(t, err)
	for i, flipped := range []string{"", value} {
		for _, length := range []outage{once, moment} {
			for n := *first + (i+c.shift)%c.stride; n <= *last; n += c.stride {
				f := &fault{root: s.members[0].root, nth: n, length: length}
				problem := scrubWithFault(t, f, content, flipped)
				if problem != nil {
					t.Errorf("case %d, %s, failed %s: %v", n, length, f.firstFailure(), problem)
					c.failed.Add(1)
				}
				if !f.struck() {
					break
				}
				c.cases.Add(1)
			}
		}
	}
}

// scrubWithFault scrubs a database twice, the second time on a sound disk. Before that it changes the value flipped.
func scrubWithFault(t *testing.T, f *fault, content []byte, flipped string) error {
	path := filepath.Join(f.root, "scrubbed")
	must(t, os.WriteFile(path, content, 0o600))
	p := startScrubber(t, path, f)
	defer p.stop()
	content, err := os.ReadFile(path)
	must(t, err)
	wrong, right := scrubAccuses, scrubPassed
	if flipped != "" {
		content = flipBits(t, path, flipped)
		wrong, right = scrubPassed, scrubAccuses
	}
	p.armed.Store(true)
	if result := p.scrub(f); strings.HasPrefix(result, wrong) {
		return fmt.Errorf("the scrub: %s", result)
	}
	f.end()
	if result := p.scrub(f); !strings.HasPrefix(result, right) {
		return fmt.Errorf("the next scrub: %s", result)
	}
	if now, err := os.ReadFile(path); err != nil || flipped == "" && !bytes.Equal(now, content) {
		return errors.Join(errors.New("the scrub has written to a sound database"), err)
	}
	return nil
}

// scrubber is a process that runs scrubAsTold.
type scrubber struct {
	input  io.WriteCloser
	output *bufio.Scanner
	// armed lets the fault see the operations.
	armed atomic.Bool
	stop  func()
}

// startScrubber returns when the process has opened the database.
func startScrubber(t *testing.T, path string, f *fault) *scrubber {
	self, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(harness.Context(t, *timeout), self)
	cmd.Env = []string{scrubVariable + "=" + path}
	cmd.Stderr = os.Stderr
	p := &scrubber{}
	p.input, err = cmd.StdinPipe()
	must(t, err)
	output, err := cmd.StdoutPipe()
	must(t, err)
	p.output = bufio.NewScanner(output)
	exited := make(chan struct{})
	faults := harness.FileFaults(func(o harness.FileOperation) bool { return p.armed.Load() && f.decide(o) })
	must(t, faults.Start(cmd, exited))
	p.stop = func() {
		if err := errors.Join(p.input.Close(), cmd.Wait()); err != nil {
			t.Errorf("the scrubbing process: %v", err)
		}
		close(exited)
	}
	if !p.output.Scan() || p.output.Text() != scrubOpened {
		p.stop()
		t.Fatalf("the scrubbing process says %q", p.output.Text())
	}
	return p
}

// scrub returns the result of one scrub. The disk recovers while that waits.
func (p *scrubber) scrub(f *fault) string {
	for {
		if _, err := fmt.Fprintln(p.input); err != nil || !p.output.Scan() {
			return "the process has ended"
		}
		if p.output.Text() != scrubWaits {
			return p.output.Text()
		}
		if f.struck() {
			f.end()
		}
	}
}
