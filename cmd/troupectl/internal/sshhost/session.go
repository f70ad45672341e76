package sshhost

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// chunkSize is the most input that one data request carries. A chunk must arrive within the host's inactivity timeout
	// of a minute, which requires a link of at least 9 kB/s.
	chunkSize = 512 << 10
	// maxOutput limits the size of a command's standard output, and separately of its standard error.
	maxOutput = 64 << 20
	// exitTime is how long ssh gets to exit by itself.
	exitTime = 5 * time.Second
	// noLimit is the LIMIT of a run request for a command that may take any time.
	noLimit = "0"
)

// Session is a root shell on a host, and holds that host's lock. Concurrent calls run one after the other.
//
// If a call's context ends during the call, the whole session ends. A command that has already started on the host
// still runs to completion.
type Session struct {
	host      string
	ssh       *exec.Cmd
	exited    chan struct{}
	complaint tail

	// calling is held for a whole call, and guards responses and script.
	calling   sync.Mutex
	pipe      *os.File
	responses *bufio.Reader
	// script is the script that was last sent to the host. It is sent again only when it changes, because bash reads a
	// request byte by byte, which is slow.
	script string

	// sending serializes writes to requests, so that a keepalive is not written into the middle of another request.
	sending  sync.Mutex
	requests io.WriteCloser
}

// Command is a script for `bash -euo pipefail`. It runs as root in /, with LC_ALL=C and the umask 022.
type Command struct {
	// Script should be a constant. Pass variable data in Args, which the script reads as "$1", "$2" and so on.
	Script string
	// Args are visible to the host's other users.
	Args []string
	// Stdin is the place for secrets. The host keeps it in memory.
	Stdin []byte
	// Limit is the time after which the host kills the command, or 0 for none.
	Limit time.Duration
}

// Output holds the output and the exit status of a command.
type Output struct {
	Stdout, Stderr []byte
	Status         int
}

// Host returns the name with which the session was opened.
func (s *Session) Host() string { return s.host }

// Run runs a command. If the exit status is not 0, Run returns the output and an *ExitError. If the host kills the
// command at its Limit, the error is ErrTimeout, and the session remains usable.
func (s *Session) Run(ctx context.Context, c Command) (Output, error) {
	const statusKilled = 128 + 9
	out, err := s.call(ctx, c.Script, "", bytes.NewReader(c.Stdin), func() []string {
		return append([]string{strconv.FormatFloat(c.Limit.Seconds(), 'f', 3, 64)}, c.Args...)
	})
	if c.Limit > 0 && out.Status == statusKilled {
		err = fmt.Errorf("%s: %w after %v", s.host, ErrTimeout, c.Limit)
	}
	return out, err
}

// Close ends the session. If the host is still reachable, its lock has been released when Close returns.
func (s *Session) Close() {
	s.requests.Close()
	s.lastWords()
}

// call sends input to the host and runs script on it. The host stores the input in file, or in memory if file is "".
// Only after the input has been sent does call invoke command, which returns the time limit followed by the arguments.
func (s *Session) call(ctx context.Context, script, file string, input io.Reader, command func() []string,
) (Output, error) {
	s.calling.Lock()
	defer s.calling.Unlock()
	if ctx.Err() != nil {
		return Output{}, fmt.Errorf("%s: %w", s.host, context.Cause(ctx))
	}
	stop := context.AfterFunc(ctx, s.kill)
	out, err := s.exchange(script, file, input, command)
	if !stop() {
		return Output{}, fmt.Errorf("%s: %w", s.host, context.Cause(ctx))
	}
	return out, err
}

func (s *Session) exchange(script, file string, input io.Reader, command func() []string) (Output, error) {
	if script != s.script {
		if err := s.send(nil, "script", script); err != nil {
			return Output{}, err
		}
		s.script = script
	}
	if err := s.send(nil, "input", file); err != nil {
		return Output{}, err
	}
	if err := s.stream(input); err != nil {
		_ = s.send(nil, "input", "") // make the host discard the partial input, as it does when a session ends
		return Output{}, err
	}
	if err := s.send(nil, "run", command()...); err != nil {
		return Output{}, err
	}
	out, err := s.output()
	if err != nil {
		return Output{}, s.lost()
	}
	if out.Status != 0 {
		return out, &ExitError{Host: s.host, Status: out.Status, Stderr: string(out.Stderr)}
	}
	return out, nil
}

func (s *Session) stream(input io.Reader) error {
	var chunk bytes.Buffer
	for {
		chunk.Reset()
		n, err := chunk.ReadFrom(io.LimitReader(input, chunkSize))
		if err != nil {
			return fmt.Errorf("%s: reading what to send: %w", s.host, err)
		}
		if n == 0 {
			return nil
		}
		if err := s.send(chunk.Bytes(), "data", strconv.FormatInt(n, 10)); err != nil {
			return err
		}
	}
}

func (s *Session) send(data []byte, verb string, words ...string) error {
	if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, "\x00") }) {
		return fmt.Errorf("%s: an argument or a path contains a NUL byte", s.host)
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	if _, err := s.requests.Write(append([]byte(request(verb, words...)), data...)); err != nil {
		return s.lost()
	}
	return nil
}

// request encodes a request line. The words are escaped so that bash's `printf %b` decodes them. Each word is prefixed
// with "=", so that an empty word is not lost.
func request(verb string, words ...string) string {
	line := []byte(verb)
	for _, word := range words {
		line = append(line, " ="...)
		for _, b := range []byte(word) {
			if b <= ' ' || b > '~' || b == '\\' {
				line = fmt.Appendf(line, `\x%02x`, b)
			} else {
				line = append(line, b)
			}
		}
	}
	return string(line) + "\n"
}

// readResponse returns the host's next protocol line. It skips other lines, such as the output of login scripts.
func (s *Session) readResponse() (verb, rest string, err error) {
	for {
		line, err := s.responses.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return "", "", err
		}
		if text, ours := strings.CutPrefix(string(line), "troupe-apply "); ours {
			verb, rest, _ = strings.Cut(strings.TrimSpace(text), " ")
			return verb, rest, nil
		}
	}
}

func (s *Session) output() (out Output, err error) {
	verb, rest, err := s.readResponse()
	if err != nil {
		return out, err
	}
	var stdout, stderr uint64
	_, err = fmt.Sscan(rest, &out.Status, &stdout, &stderr)
	if err != nil || verb != "done" || max(stdout, stderr) > maxOutput {
		fmt.Fprintf(&s.complaint, "\nthe answer %q is too large or not understood\n", verb+" "+rest)
		s.kill()
		return out, ErrLost
	}
	both := make([]byte, stdout+stderr)
	_, err = io.ReadFull(s.responses, both)
	out.Stdout = both[:stdout:stdout]
	out.Stderr = both[stdout:]
	return out, err
}

func (s *Session) keepAlive(interval time.Duration) {
	for {
		select {
		case <-s.exited:
			return
		case <-time.After(interval):
			_ = s.send(nil, "ping") // the next call reports a lost session
		}
	}
}

func (s *Session) lost() error {
	return fmt.Errorf("%s: %w%s; when the host answers, run the same command again to continue", s.host, ErrLost,
		quote(s.lastWords()))
}

// lastWords gives ssh up to exitTime to exit, then kills it, and returns the end of its standard error.
func (s *Session) lastWords() string {
	select {
	case <-s.exited:
	case <-time.After(exitTime):
	}
	s.kill()
	return s.complaint.String()
}

// kill ends ssh at once, which also makes all pending reads and writes of the session fail.
func (s *Session) kill() {
	s.ssh.Process.Signal(os.Kill)
	s.requests.Close()
	s.pipe.Close()
	<-s.exited
}
