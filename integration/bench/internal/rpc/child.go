package rpc

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// ReadersFlag makes the program run as the readers' process of another one.
const ReadersFlag = "-readers"

// Child is a process of readers, or a greedy client.
type Child struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	Reports *bufio.Scanner
}

// StartChild runs this program with the flag, and sends it the order.
func StartChild(ctx context.Context, flag string, order json.RawMessage) (*Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// Readers are other machines in earnest. Here they get what the server and the probes leave of the processors: else
	// their own housekeeping, a collection of all that they have read, is what delays the requests.
	cmd := exec.CommandContext(ctx, "nice", "-n", "19", self, flag)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &Child{cmd: cmd, in: in, Reports: bufio.NewScanner(out)}
	if err := json.NewEncoder(in).Encode(order); err != nil {
		c.End()
		return nil, err
	}
	return c, nil
}

// StartReaders starts a readers' process and waits until its watches are created.
func StartReaders(ctx context.Context, order ReadersOrder) (*Child, error) {
	encoded, _ := json.Marshal(order) // strings and numbers always encode
	c, err := StartChild(ctx, ReadersFlag, encoded)
	if err != nil {
		return nil, err
	}
	r, err := c.report()
	if err == nil && !r.Created {
		err = errors.New("readers: no watches")
	}
	if err != nil {
		c.End()
		return nil, err
	}
	return c, nil
}

// Resume sends the process a line. Held streams then go on, and a greedy client reports.
func (c *Child) Resume() error {
	_, err := io.WriteString(c.in, "read\n")
	return err
}

// Done waits for the end of the order.
func (c *Child) Done() (ReadersReport, error) {
	r, err := c.report()
	if err == nil && !r.Done {
		err = errors.New("readers: not done")
	}
	return r, err
}

func (c *Child) report() (ReadersReport, error) {
	var r ReadersReport
	if !c.Reports.Scan() {
		return r, errors.Join(errors.New("readers: the process has ended"), c.Reports.Err())
	}
	if err := json.Unmarshal(c.Reports.Bytes(), &r); err != nil {
		return r, err
	}
	if r.Failure != "" {
		return r, fmt.Errorf("readers: %s", r.Failure)
	}
	return r, nil
}

// End closes the process's input, which ends it, and waits for that.
func (c *Child) End() {
	c.in.Close()
	_ = c.cmd.Process.Kill()
	_ = c.cmd.Wait()
}
