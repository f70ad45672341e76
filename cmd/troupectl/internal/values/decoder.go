package values

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/kube"
)

const decoderTimeout = 10 * time.Second

var errTooMuchOutput = fmt.Errorf("it printed more than %d MiB", shownBytesMax>>20)

// Decoder is a shell command that reads a value and prints it in a readable form. The empty Decoder selects the
// built-in decoding, which turns Kubernetes objects into YAML, decompresses values that Kubernetes has compressed, and
// leaves other values unchanged.
type Decoder string

// AddFlag adds --decoder.
func (d *Decoder) AddFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(d), "decoder", "", "pipe each shown value through this shell `command`")
}

// Decode returns the readable form. If the decoder fails, it returns the value itself with the error.
func (d Decoder) Decode(ctx context.Context, value []byte) ([]byte, error) {
	if d == "" {
		return kube.Decode(value)
	}
	if len(value) == 0 {
		return value, nil
	}
	ctx, cancel := context.WithTimeout(ctx, decoderTimeout)
	defer cancel()
	var output, complaint boundedBuffer
	process := exec.CommandContext(ctx, "/bin/sh", "-c", string(d))
	process.Stdin = bytes.NewReader(value)
	process.Stdout = &output
	process.Stderr = &complaint
	process.WaitDelay = time.Second // the shell's children may keep the pipes open
	killChildrenOnCancel(process)
	err := process.Run()
	switch {
	case err == nil:
		return output.data, nil
	case output.exceeded:
		err = errTooMuchOutput
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = errors.New("it did not end in time")
	case len(complaint.data) > 0:
		err = fmt.Errorf("%w: %.300s", err, strings.TrimSpace(string(complaint.data)))
	}
	return value, fmt.Errorf("the decoder failed (%w)", err)
}

// Diff returns the diff of the decoded values. It falls back to the stored values if both decode to the same text, or
// if the decoder fails. In the latter case it also returns the decoder's error.
func (d Decoder) Diff(ctx context.Context, before, after []byte) ([]string, error) {
	from, err := d.Decode(ctx, before)
	if err != nil {
		return Diff(before, after), err
	}
	to, err := d.Decode(ctx, after)
	if err != nil || bytes.Equal(from, to) {
		return Diff(before, after), err
	}
	return Diff(from, to), nil
}

type boundedBuffer struct {
	data     []byte
	exceeded bool
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > shownBytesMax {
		b.exceeded = true
		return 0, errTooMuchOutput
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
