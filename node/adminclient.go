package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
)

// Admin is the way to the running member of a data folder, for the command
// line. Its errors are UNREACHABLE if the member does not run, and UNKNOWN if it was
// asked to change something and has not answered.
type Admin struct {
	dir  string
	http http.Client
}

// NewAdmin does not connect yet.
func NewAdmin(dir string) *Admin {
	path := folder.Socket(dir)
	return &Admin{dir: dir, http: http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				var d net.Dialer
				return d.DialContext(ctx, "unix", path)
			},
		},
	}}
}

// Status asks how the member and the group are.
func (a *Admin) Status(ctx context.Context) (s Status, err error) {
	return s, a.do(ctx, http.MethodGet, "/status", nil, &s)
}

// Upgrade asks how far an upgrade of the group is.
func (a *Admin) Upgrade(ctx context.Context) (u Upgrade, err error) {
	return u, a.do(ctx, http.MethodGet, "/upgrade", nil, &u)
}

// CreateToken makes a join token; ttl 0 means an hour, uses 0 any number of
// members.
func (a *Admin) CreateToken(ctx context.Context, ttl time.Duration, uses int) (string, error) {
	var out tokenAnswer
	err := a.do(ctx, http.MethodPost, "/tokens", tokenRequest{TTLSeconds: ttl.Seconds(), Uses: uses}, &out)
	return out.Token, err
}

// Tokens lists join tokens.
func (a *Admin) Tokens(ctx context.Context) (out []Token, err error) {
	return out, a.do(ctx, http.MethodGet, "/tokens", nil, &out)
}

// RevokeToken makes a join token useless.
func (a *Admin) RevokeToken(ctx context.Context, id string) error {
	return a.do(ctx, http.MethodDelete, "/tokens/"+url.PathEscape(id), nil, nil)
}

// Operate has the group do something: see Operation.
func (a *Admin) Operate(ctx context.Context, op Operation) error {
	return a.do(ctx, http.MethodPost, "/operations", op, nil)
}

// ResetDefaultUser lets the user default of the Redis port in again. The front
// door's program answers it: see Options.Admin.
func (a *Admin) ResetDefaultUser(ctx context.Context) error {
	return a.do(ctx, http.MethodPost, "/acl/reset-default", nil, nil)
}

// Checkpoint writes a checkpoint now.
func (a *Admin) Checkpoint(ctx context.Context) error {
	return a.do(ctx, http.MethodPost, "/checkpoint", nil, nil)
}

// Get receives the JSON that one of Options.Admin answers at a path.
func (a *Admin) Get(ctx context.Context, path string, out any) error {
	return a.do(ctx, http.MethodGet, path, nil, out)
}

// Fetch copies what the admin socket answers at a path, such as /log, /metrics or
// /debug/pprof/heap.
func (a *Admin) Fetch(ctx context.Context, path string, w io.Writer) error {
	resp, err := a.send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(w, resp.Body)
	return err
}

// adminPatience is how long the member has for what does not take longer with the size of its table.
const adminPatience = 30 * time.Second

// do sends in and receives out, both as JSON and both optional.
func (a *Admin) do(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	ctx, cancel := context.WithTimeout(ctx, adminPatience)
	defer cancel()
	return a.await(ctx, method, path, body, out)
}

// await sends a body of any size, and waits for the answer for as long as that takes. out may be nil.
func (a *Admin) await(ctx context.Context, method, path string, body io.Reader, out any) error {
	resp, err := a.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		return fmt.Errorf("reading the member's answer: %w", err)
	}
	return nil
}

// send gives an answer that is no error, whose body the caller reads and closes.
func (a *Admin) send(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://parlor"+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return nil, a.unanswered(method, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) {
		return nil, errors.New("the member answered " + resp.Status)
	}
	return nil, decodeError(b)
}

// unanswered is the error of a request that has no answer. One that has reached the socket may have been
// carried out: the member can have ended just before it answered, or stand still and go on later.
func (a *Admin) unanswered(method string, err error) error {
	if notConnected(err) {
		return a.unreachable(err)
	}
	what := "has ended before it answered"
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		what = "has not answered in time"
	}
	why := fmt.Sprintf("the node on the data folder %s %s (%v)", a.dir, what, err)
	if method == http.MethodGet {
		return fault.New(fault.Unreachable, why)
	}
	return fault.New(fault.Unknown, why+": it may have been done or not; look with parlor status, on any node, before you try again")
}

// unreachable is the error of a socket that takes no connection.
func (a *Admin) unreachable(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return folder.ErrNotOwner(a.dir, err.Error())
	}
	why := fmt.Sprintf("no node runs on the data folder %s: start it with parlor serve, or name another folder with --data-dir. If it is still starting, its log says how far it is", a.dir)
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ECONNREFUSED) { // these say no more
		why += " (" + err.Error() + ")"
	}
	return fault.New(fault.Unreachable, why)
}
