package kv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

var errComparison = errors.New(`write a comparison as mod("KEY") = "4", with both pairs of quotes, and =, !=, < or >`)

// transaction is the input of txn.
type transaction struct {
	comparisons      []clientv3.Cmp
	success, failure []clientv3.Op
}

// readTransaction reads the three parts of a transaction from standard input. It requires the empty line after the last
// part too, so that input which was cut off does not run as a partial transaction.
func readTransaction(ctx context.Context, e *cli.Env, prompts io.Writer) (transaction, error) {
	var t transaction
	addComparison := func(line string) error {
		comparison, err := parseComparison(line)
		t.comparisons = append(t.comparisons, comparison)
		return cli.WithExit(cli.ExitInput, err)
	}
	addTo := func(branch *[]clientv3.Op) func(string) error {
		return func(line string) error {
			op, err := parseOperation(ctx, e, line)
			*branch = append(*branch, op)
			return err
		}
	}
	in := bufio.NewReader(e.In)
	number := 0
	for _, part := range []struct {
		prompt string
		add    func(line string) error
	}{
		{"compares:", addComparison},
		{"success requests (get, put, del):", addTo(&t.success)},
		{"failure requests (get, put, del):", addTo(&t.failure)},
	} {
		fmt.Fprintln(prompts, part.prompt)
		for {
			number++
			line, err := readLine(ctx, in)
			if errors.Is(err, io.EOF) {
				err = errors.New("the input ends early, so nothing was sent; end each of its three parts with an empty line")
			}
			if err != nil {
				return t, cli.WithExit(cli.ExitInput, err)
			}
			if line == "" {
				break
			}
			if err := part.add(line); err != nil {
				return t, fmt.Errorf("line %d: %w", number, err)
			}
		}
	}
	if operationFollows(in, e.In) {
		return t, cli.WithExit(cli.ExitInput, fmt.Errorf("the third part ends at line %d, but more text follows, so "+
			"nothing was sent; give one transaction, with exactly one empty line after each part", number))
	}
	return t, nil
}

// trailingBytesMax limits how much input after the transaction is searched for a further operation, because the input
// may never end.
const trailingBytesMax = 1 << 20

// operationFollows reports whether the input that has already arrived contains a further operation after the end of the
// transaction. That happens if the user has doubled an empty line, which turns the success operations into failure
// operations. Other trailing text, such as a comment, is ignored, as etcdctl does.
func operationFollows(in *bufio.Reader, source io.Reader) bool {
	for line := range strings.Lines(arrivedText(in, source)) {
		if newOperation(strings.Fields(line)) != nil { // check only the start, because the line may be incomplete
			return true
		}
	}
	return false
}

// arrivedText returns the input that can be read without blocking. It must not wait for more, because the calling
// program may keep the input open until it has the result.
func arrivedText(in *bufio.Reader, source io.Reader) string {
	var text []byte
	for len(text) < trailingBytesMax && (in.Buffered() > 0 || readable(source)) {
		next, err := in.ReadByte()
		if err != nil {
			break
		}
		text = append(text, next)
	}
	return string(text)
}

// parseComparison parses a line of the form TARGET("KEY") OPERATOR "OPERAND".
func parseComparison(line string) (clientv3.Cmp, error) {
	target, rest, _ := strings.Cut(line, "(")
	key, rest, hasKey := cutQuoted(rest)
	rest, closed := strings.CutPrefix(rest, ")")
	afterOperator := strings.TrimLeft(rest, blanks+"=!<>")
	operator := strings.TrimSpace(strings.TrimSuffix(rest, afterOperator))
	operand, rest, hasOperand := cutQuoted(afterOperator)
	if !hasKey || !closed || !hasOperand || rest != "" || !slices.Contains([]string{"=", "!=", "<", ">"}, operator) {
		return clientv3.Cmp{}, errComparison
	}
	var subject clientv3.Cmp
	base := 10
	switch target {
	case "value", "val":
		return clientv3.Compare(clientv3.Value(key), operator, operand), nil
	case "version", "ver":
		subject = clientv3.Version(key)
	case "create", "c":
		subject = clientv3.CreateRevision(key)
	case "mod", "m":
		subject = clientv3.ModRevision(key)
	case "lease":
		subject = clientv3.LeaseValue(key)
		base = 16
	default:
		return clientv3.Cmp{}, fmt.Errorf("cannot compare %q; use value, version, create, mod or lease", target)
	}
	number, err := strconv.ParseInt(operand, base, 64)
	if err != nil {
		return clientv3.Cmp{}, fmt.Errorf("compare %s with a number in base %d, not with %q", target, base, operand)
	}
	return clientv3.Compare(subject, operator, number), nil
}

// operation holds the flags of put, get or del. bind registers those flags, and op builds a request from them and from
// one or two arguments.
type operation interface {
	bind(*cli.Env, *cobra.Command)
	op(ctx context.Context, e *cli.Env, args []string) (clientv3.Op, error)
}

// newOperation returns the operation that the first word names. It returns nil unless that word is put, get or del, and
// at least one more word follows.
func newOperation(words []string) operation {
	if len(words) < 2 {
		return nil
	}
	return map[string]operation{"put": &putFlags{}, "get": &getFlags{}, "del": &delFlags{}}[words[0]]
}

// parseOperation reads a line such as "get a --prefix".
func parseOperation(ctx context.Context, e *cli.Env, line string) (clientv3.Op, error) {
	words, err := splitWords(line)
	if err != nil {
		return clientv3.Op{}, cli.WithExit(cli.ExitInput, err)
	}
	flags := newOperation(words)
	if flags == nil {
		return clientv3.Op{}, cli.WithExit(cli.ExitInput, errors.New("an operation begins with put, get or del, and a key"))
	}
	cmd := &cobra.Command{}
	flags.bind(e, cmd)
	if err := cmd.ParseFlags(words[1:]); err != nil {
		return clientv3.Op{}, cli.WithExit(cli.ExitInput, fmt.Errorf("%w; arguments that begin with - go after --", err))
	}
	args := cmd.Flags().Args()
	if len(args) < 1 || len(args) > 2 {
		return clientv3.Op{}, cli.Usage(words[0] + " takes one or two arguments; quote those that contain spaces")
	}
	op, err := flags.op(ctx, e, args)
	return op, cli.WithExit(cli.ExitUsage, err)
}
