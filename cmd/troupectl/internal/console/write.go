package console

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/ownership"
	"troupe/cmd/troupectl/internal/values"
)

// Creating or editing a key takes three requests: the form, the review, which shows the diff, and the write. A
// deletion, or the restore of an old version, takes two, because its form already is the review. Each request plans the
// change from scratch, so the console keeps no state between them.
//
// The parameter "seen" in the form's URL contains the key's ModRevision at the time when the form was rendered. The
// review and the write fail with a conflict if the key has changed since. The exception is the review of an edit,
// unless the key already has the typed value. That review compares the typed value with the key's new value, and puts
// the new revision into its confirmation button. If the key was deleted meanwhile, the confirmed write creates the key
// again.
//
// A browser can change a form field without firing any event, for example when it restores a form or when an extension
// corrects the text. So the confirmation button carries the key and the value that the review shows, and the write
// ignores the form's fields.

// operation is the kind of a change, as given in the URL parameter "do".
type operation string

const (
	create  operation = "create"
	edit    operation = "edit"
	remove  operation = "delete"
	putBack operation = "put-back"
)

func (v *visit) leaseEnded() error {
	return refusal(fmt.Sprintf("The lease of that version has ended, and without it the key would never expire. "+
		`"troupectl revert KEY --to-revision %d --lease-ttl 1h" grants a new one.`, v.Revision))
}

// change is a planned write of one key.
type change struct {
	Do  operation
	Key string
	// Present is the key's current version, or nil if the key does not exist.
	Present *mvccpb.KeyValue
	Value   string
	Lease   int64
	// PutsBack is the revision at which Value was originally written, if the change restores an old version. Otherwise it
	// is 0.
	PutsBack int64

	Hidden  bool
	Diff    *diffView
	Warning string
	// Seen is the key's ModRevision on which the user has based the change. Overtaken is true if the key has changed since
	// the form was rendered. Seen is then the later revision, which the review shows.
	Seen      int64
	Overtaken bool
}

// Title returns the heading of the form, or "" for an unknown operation.
func (c *change) Title() string {
	return map[operation]string{create: "New key", edit: "Edit", remove: "Delete", putBack: "Put back"}[c.Do]
}

// Typed reports whether the user types the value, which is the case for creating and editing a key.
func (c *change) Typed() bool { return c.Do == create || c.Do == edit }

// JSONWarning returns a warning if the change replaces a JSON object or array with a value that is not valid JSON.
// Otherwise it returns "".
func (c *change) JSONWarning() string {
	if c.Do == remove {
		return ""
	}
	return values.JSONWarning(c.Present.GetValue(), []byte(c.Value))
}

// Reviewed returns the form value of the button that confirms the change. If the user creates or edits a key, it
// contains the key, the value and c.Seen, the ModRevision on which the change is based. The key and the value are in
// base64, because browsers rewrite line ends.
func (c *change) Reviewed() string {
	if !c.Typed() {
		return "1" // the URL describes the whole change, and the value may be a secret that the page hides
	}
	encode := base64.RawURLEncoding.EncodeToString
	return fmt.Sprint(encode([]byte(c.Key)), ".", encode([]byte(c.Value)), ".", c.Seen)
}

// submitted returns the change that the posted form asks for. exact is true if the value comes from the button that
// confirms a reviewed change. That button carries the value in base64, so the browser cannot have rewritten its line
// ends.
func (v *visit) submitted() (c *change, exact bool, err error) {
	c = &change{Do: operation(v.Here.Get("do")), Key: v.Here.Get("key"), Value: v.r.PostFormValue("value")}
	encodedKey, rest, reviewed := strings.Cut(v.r.PostFormValue("confirmed"), ".")
	if !reviewed {
		if c.Do == create {
			c.Key, err = parseTyped(v.r.PostFormValue("typed"))
		} else {
			c.Seen, err = v.revisionIn("seen")
		}
		return c, false, err
	}
	encodedValue, seen, _ := strings.Cut(rest, ".")
	key, keyErr := base64.RawURLEncoding.DecodeString(encodedKey)
	value, valueErr := base64.RawURLEncoding.DecodeString(encodedValue)
	c.Seen, err = strconv.ParseInt(seen, 10, 64)
	if cmp.Or(keyErr, valueErr, err) != nil || !c.Typed() || c.Do == edit && string(key) != c.Key {
		return nil, false, badInput("The confirmation does not belong to this form. Review the change again.")
	}
	c.Key = string(key)
	c.Value = string(value)
	return c, true, nil
}

func (v *visit) needWriteFlag() error {
	if !v.writable {
		return &problem{status: http.StatusForbidden, Sentence: "This console only reads. Start it with --write."}
	}
	return nil
}

// readPresent reads the key's current version into c.Present. It fails for a user who may write the key but not read
// it.
func (v *visit) readPresent(c *change) (err error) {
	c.Present, _, err = v.read(c.Key, 0)
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return &problem{status: http.StatusForbidden, Sentence: "Your user has no permission to read this key.",
			Detail: "The console compares before it writes, so it needs read permission as well as write permission. " +
				`"troupectl put KEY VALUE" and "troupectl del KEY" need only write permission.`}
	}
	return err
}

func (v *visit) changeForm() error {
	c := &change{Do: operation(v.Here.Get("do")), Key: v.Here.Get("key")}
	v.locate(c.Key)
	if c.Do == create {
		return render(v, http.StatusOK, "change", c)
	}
	if err := v.readPresent(c); err != nil {
		return err
	}
	if c.Present == nil && (c.Do == edit || c.Do == remove) { // the key was deleted after its page was rendered
		v.redirect(keyLink(c.Key))
		return nil
	}
	if c.Do == edit {
		c.Value = string(c.Present.GetValue())
	}
	if err := v.plan(c); err != nil {
		return err
	}
	c.Hidden = v.hides(c.Key)
	if !c.Typed() && !c.Hidden {
		c.Diff = v.compare(c.Present.GetValue(), []byte(c.Value)).ofKey(c.Present != nil, c.Do != remove)
	}
	return render(v, http.StatusOK, "change", c)
}

// submitChange handles a posted form. If the form has the field "confirmed", submitChange writes the change. Otherwise
// it responds with the review.
func (v *visit) submitChange() error {
	c, exact, err := v.submitted()
	if err != nil {
		return err
	}
	if err := v.readPresent(c); err != nil {
		return err
	}
	if !exact {
		edited := c.Present
		if edited == nil && c.Do == edit && c.Seen != 0 {
			edited, _, _ = v.read(c.Key, c.Seen) // nil if that revision is compacted
		}
		c.Value = values.KeepLineEnds(string(edited.GetValue()), c.Value)
	}
	confirmed := v.r.PostFormValue("confirmed") != ""
	if c.Present.GetModRevision() != c.Seen {
		if confirmed || c.Do != edit || c.Present != nil && v.hasWantedValue(c) {
			return v.conflict(c)
		}
		c.Overtaken = true
		c.Seen = c.Present.GetModRevision()
	}
	if err := v.plan(c); err != nil {
		return err
	}
	if c.Do == edit && c.Present != nil && c.Value == string(c.Present.Value) {
		return refusal("You have not changed the value.")
	}
	if confirmed {
		return v.commit(c)
	}
	c.Diff = newDiffView(values.Diff(c.Present.GetValue(), []byte(c.Value))).ofKey(c.Present != nil, c.Do != remove)
	return render(v, http.StatusOK, "review", c)
}

// conflict returns the error for a key that has changed since the form was rendered. The cause may be this very change,
// if an earlier attempt succeeded but its response was lost.
func (v *visit) conflict(c *change) error {
	const earlier = " An earlier attempt or another client has made this change."
	var sentence string
	links := []label{{"Open the key as it is now", keyLink(c.Key)}}
	switch {
	case c.Do == remove && c.Present == nil:
		sentence = "The key is already deleted." + earlier
	case c.Do != remove && c.Present != nil && v.hasWantedValue(c):
		sentence = fmt.Sprintf("The key already has this value, from revision %d.", c.Present.ModRevision) + earlier
	case c.Do == create:
		sentence = "This key exists already, so this attempt wrote nothing."
	case c.Do == edit && c.Present == nil:
		sentence = "The key was deleted meanwhile, so this attempt wrote nothing. Review offers to create it again."
	case c.Do == edit:
		sentence = "The key has changed meanwhile, so this attempt wrote nothing. Review compares with its new value."
	default:
		sentence = "The key has changed meanwhile, so this attempt wrote nothing."
		links = append(links, label{"Review this change again", v.Here.Without("seen")})
	}
	return &problem{status: http.StatusConflict, Sentence: sentence, Links: links}
}

func (v *visit) hasWantedValue(c *change) bool {
	if c.Do != putBack {
		return c.Value == string(c.Present.Value)
	}
	old, _, err := v.read(c.Key, v.Revision)
	return err == nil && sameContent(old, c.Present)
}

// plan checks whether the change is allowed, and returns an error if it is not. Otherwise plan sets the lease to write
// and any warning for the user. If the change restores an old version of the key, plan also sets the value.
func (v *visit) plan(c *change) error {
	switch {
	case c.Title() == "":
		return badInput("The link names no known change.")
	case c.Typed() && c.Present == nil:
		if namedLikeLock(c.Key) || v.holdsLock(folderOf(c.Key)) {
			c.Warning = "This key seems to belong to a lock or an election. It will have no lease, " +
				"so it would block the lock until somebody deletes it."
		}
		return nil
	case c.Do == putBack:
		return v.planPutBack(c)
	case c.Present == nil:
		return refusal("This key does not exist.")
	case c.Do == remove && ownership.IsLock(c.Key, c.Present.Lease):
		c.Warning = "This is the key of a lock or an election. Deleting it can give the lock two owners."
	case c.Present.Lease != 0:
		c.Warning = "This key has a lease, so a running client owns it, and may not expect the change."
	}
	if c.Do == edit {
		if !v.showValue(c.Present.Value).Editable {
			return refusal("Decoded and binary values cannot be edited.")
		}
		c.Lease = c.Present.Lease
	}
	return nil
}

// namedLikeLock reports whether a key ends in what may be a lease ID in hexadecimal, as the key of a lock does. Once a
// lock is released, its key and lease are gone, so only the name can identify such a key.
var namedLikeLock = regexp.MustCompile(`/[1-9a-f][0-9a-f]{13,15}$`).MatchString

// holdsLock reports whether the first key with the prefix folder lies directly in that folder and belongs to a lock. It
// returns false if the read fails, for example because the user lacks the permission.
func (v *visit) holdsLock(folder string) bool {
	first, err := v.get(folder, clientv3.WithPrefix(), clientv3.WithLimit(1))
	if err != nil || len(first.Kvs) == 0 {
		return false
	}
	key := string(first.Kvs[0].Key)
	return folderOf(key) == folder && ownership.IsLock(key, first.Kvs[0].Lease)
}

// planPutBack plans the restoring of the key's version at v.Revision. It applies the same rules as `troupectl revert`,
// but has nothing like that command's flags to override them.
func (v *visit) planPutBack(c *change) error {
	old, _, err := v.read(c.Key, v.Revision)
	switch {
	case err != nil:
		return err
	case old == nil:
		return refusal(fmt.Sprintf("The key did not exist at revision %d.", v.Revision))
	case sameContent(old, c.Present):
		return refusal("The key has this value already.")
	}
	switch (ownership.Revert{Key: c.Key, Lease: c.Present.GetLease(), Existed: true, OldLease: old.Lease}).Claim() {
	case ownership.Lock:
		return refusal("This is the key of a lock or an election. Putting it back could block the lock, " +
			"or give it two owners.")
	case ownership.Leased:
		return refusal(fmt.Sprintf("A running client's lease holds this key. "+
			`"troupectl revert KEY --to-revision %d --include-leased" overrides that.`, v.Revision))
	}
	if old.Lease != 0 {
		if lease, err := v.readLease(old.Lease, 0); err != nil || lease.Ended() {
			return cmp.Or(err, v.leaseEnded())
		}
	}
	c.Value = string(old.Value)
	c.Lease = old.Lease
	c.PutsBack = old.ModRevision
	if c.Present.GetLease() != 0 {
		c.Warning = "That version had no lease, so the key will no longer expire."
	}
	return nil
}

func (v *visit) commit(c *change) error {
	write := clientv3.OpPut(c.Key, c.Value, clientv3.WithLease(clientv3.LeaseID(c.Lease)))
	if c.Do == remove {
		write = clientv3.OpDelete(c.Key)
	}
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	unchanged := clientv3.Compare(clientv3.ModRevision(c.Key), "=", c.Present.GetModRevision())
	result, err := v.Source.Client.Txn(ctx).If(unchanged).Then(write).Else(clientv3.OpGet(c.Key)).Commit()
	switch {
	case err != nil && (cli.OutcomeUnknown(err) || v.Source.Client.Ctx().Err() != nil || ctx.Err() != nil):
		fmt.Fprintf(v.env.Err, "Outcome unknown: %s %s\n", c.Do, cli.Text(c.Key))
		return &problem{status: http.StatusGatewayTimeout, Links: []label{{"Open the key", keyLink(c.Key)}},
			Sentence: "The cluster did not answer, so the outcome is unknown. The write may still take effect. " +
				"Sending it again is safe."}
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		return refusal("The lease has just ended, so nothing was written.")
	case err != nil:
		return err
	case !result.Succeeded:
		c.Present = nil
		if pairs := result.Responses[0].GetResponseRange().GetKvs(); len(pairs) > 0 {
			c.Present = pairs[0]
		}
		return v.conflict(c)
	}
	fmt.Fprintf(v.env.Err, "Revision %d: %s %s\n", result.Header.Revision, c.Do, cli.Text(c.Key))
	v.w.Header().Set("Location", keyLink(c.Key).String())
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}
