package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const learnerAdvice = "this member is a learner; name a voting member in --endpoints"

const permissionDenied = "etcdserver: permission denied"

// certificateRemedy is the advice for "permission denied" if the user has passed --cert. In a cluster that uses client
// certificates, root may have no password. The suggested command is not in quotes, because CompleteSuggestions adds the
// current connection flags to each quoted command, and those include the denied user's certificate.
const certificateRemedy = "use another --user or --cert; administration needs the root role. With root's " +
	"certificate, as from admin.env, this grants a key: troupectl role grant-permission ROLE readwrite KEY"

var errInterrupted = errors.New("interrupted")

// AdvisedError is an error that carries its own advice. Execute adds no advice from the table remedies to it.
type AdvisedError struct {
	Cause  error
	Remedy string
}

func (e AdvisedError) Error() string { return e.Cause.Error() + "\n" + e.Remedy }

// remedies lists the advice that Execute prints for well-known errors. An entry matches by a substring of the error's
// text, because a canceled watch reports only a text, and no error value.
var remedies = []struct{ cause, remedy string }{
	{"user name is empty", "authentication is enabled; log in with --user"},
	{"for no password user", "a user that was added with --no-password never has one, even after user passwd; " +
		"use its --cert and --key without --user"},
	{"authentication failed", "check --user and the password"},
	{"invalid auth token", "the token has expired or was revoked; get a new one, or log in with --user. " +
		"On etcd without a quorum, use a certificate instead"},
	{permissionDenied, "use another --user or --cert; administration needs the root role. Root can " +
		"grant a key, also with its certificate in place of --user: " +
		`"troupectl role grant-permission ROLE readwrite KEY --user root"`},
	{"has been compacted", "that history is gone; read the current keys, and continue from their revision. " +
		"A backup may have it: docs/undo.md"},
	{"is a future revision", `"troupectl status" shows the current revision`},
	{"database space exceeded", `the quota or a disk is full; "troupectl doctor" says which, and how to free space. ` +
		`"troupectl keyspace" shows what the keys use`},
	{"prefix quota exceeded",
		`"troupectl ls -l PREFIX" lists the keys; delete those that you can spare. Deleted and overwritten values count ` +
			"until the next compaction; if that is too late, ask an administrator to compact or to raise the quota"},
	{"corrupt cluster", `"troupectl doctor" names the damaged member`},
	{"request is too large", "store less, or raise --max-request-bytes on the members"},
	{"larger than max", "request less, or raise --max-request-bytes or --max-recv-bytes"},
	{"lease not found", `it may have expired; "troupectl lease grant TTL" creates one`},
	{"no S3 credentials", "name the file with --credentials-file or TROUPECTL_BACKUP_CREDENTIALS_FILE"},
	{"member not found", `"troupectl member list" shows the IDs`},
	{"etcdserver: unhealthy cluster",
		"the change could cost the quorum; retry once all members have been connected for 5 seconds"},
	{"not enough started members", `start or remove the members that "troupectl member list" shows as unstarted`},
	{"in sync with leader", "start the learner, let it catch up, and try again"},
	{"user name not found", `"troupectl user list" shows the users`},
	{"user name already exists", `choose another name, or change the password with "troupectl user passwd NAME"`},
	{"role name not found", `"troupectl role list" shows the roles`},
	{"role name already exists", `choose another name; "troupectl role list" shows those in use`},
	{"role is not granted", `"troupectl user get NAME" shows a user's roles`},
	{"permission is not granted", `name the keys exactly as granted; "troupectl role get NAME" shows them`},
	{"root user does not exist", `create it with "troupectl user add root"`},
	{"invalid auth management", "END must sort after KEY; while authentication is on, root and its role must stay"},
	{"duplicate key given", "write each key only once in a branch"},
	{"too many operations", "split the transaction, or raise --max-txn-ops on the members"},
	{"too large lease TTL", "ask for at most 9000000000 seconds"},
	{"downgrade target version", "name the minor version just below the cluster's, such as 3.6 for 3.7"},
	{"downgrade job", `"troupectl endpoint status -w table" shows the state of the downgrade`},
	{"not supported for learner", learnerAdvice},
	{": context deadline exceeded", `raise --command-timeout, or check the members with "troupectl status"`},
}

// Execute runs the command line, reports any error with its remedy, and returns the exit status.
func (e *Env) Execute(ctx context.Context, root *cobra.Command) int {
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	exit := exitStatus(cmd, err)
	if ctx.Err() != nil {
		err = errInterrupted
	}
	message := strings.TrimSpace(strings.ReplaceAll(rpctypes.Error(err).Error(), "\t", "  "))
	message = strings.TrimPrefix(message, "rpc error: code = Unknown desc = ") // an error that rpctypes does not list
	message = strings.TrimPrefix(message, "rpc error: code = FailedPrecondition desc = ")
	_, advised := errors.AsType[AdvisedError](err)
	for _, r := range remedies {
		if !advised && strings.Contains(message, r.cause) {
			if r.cause == permissionDenied && e.certFile != "" {
				r.remedy = certificateRemedy
			}
			message += "\n  " + r.remedy
			break
		}
	}
	fmt.Fprintln(e.Err, "Error:", Lines(CompleteSuggestions(cmd, message)))
	return exit
}

// Unavailable reports whether a request failed for lack of a connection, a leader or time.
func Unavailable(err error) bool {
	code := status.Code(err)
	if refusal, ok := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err)); ok {
		if errors.Is(refusal, rpctypes.ErrUnhealthy) {
			return false // the cluster has deliberately rejected a membership change
		}
		code = refusal.Code()
	}
	return code == codes.Unavailable || code == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded)
}

// OutcomeUnknown reports whether a write that returned err may nevertheless have taken effect, or may still do so. That
// is the case if err is Unavailable, which includes timeouts, or is an interrupt or a broken stream. The error's text
// is checked too, because etcd reports some of its own timeouts without a matching gRPC code.
func OutcomeUnknown(err error) bool {
	code := status.Code(err)
	return Unavailable(err) || errors.Is(err, context.Canceled) || code == codes.Canceled || code == codes.Internal ||
		err != nil && strings.HasSuffix(err.Error(), context.DeadlineExceeded.Error())
}

// RefusedByLearner reports whether a request failed because the member is a learner.
func RefusedByLearner(err error) bool {
	return err != nil && strings.Contains(err.Error(), "not supported for learner")
}

// flagError formats an error in parsing the flags. It removes the value of a mistyped flag from the message, because
// the value may be a password.
func flagError(cmd *cobra.Command, err error) error {
	message, _, _ := strings.Cut(err.Error(), " in -")
	if strings.HasPrefix(message, "bad flag syntax") {
		message, _, _ = strings.Cut(message, "=")
	}
	return fmt.Errorf("%s\n  see \"%s --help\"; arguments that begin with - go after --", message, cmd.CommandPath())
}

// Args accepts between least and most arguments. Its error does not print the arguments, because a stray argument may
// be a password.
func Args(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return fmt.Errorf("wrong number of arguments\n  usage: %s", cmd.UseLine())
		}
		return nil
	}
}
