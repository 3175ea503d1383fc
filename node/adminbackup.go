package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/staging"
)

// The parts of the admin interface whose bodies are backups:
//
//	GET  /backup?rate=B&stale=1   → the file
//	POST /restore?foreign=1  file → Restored
func (n *Node) adminBackups(mux *http.ServeMux) {
	mux.HandleFunc("GET /backup", n.answerBackup)
	mux.HandleFunc("POST /restore", func(w http.ResponseWriter, r *http.Request) {
		foreign := r.URL.Query().Get("foreign") == "1"
		out, err := n.Restore(r.Context(), r.Body, RestoreOptions{Foreign: foreign})
		if err != nil {
			_, _ = io.Copy(io.Discard, r.Body) // who still writes does not read why it was refused
		}
		AnswerAdmin(w, out, err)
	})
}

// damageTrailer follows a backup that ends early because the table is damaged, and says so.
const damageTrailer = "Parlor-Damage"

// answerBackup streams a backup. If it breaks off, so does the connection,
// and the file's end is missing: who receives it notices.
func (n *Node) answerBackup(w http.ResponseWriter, r *http.Request) {
	o := BackupOptions{Stale: r.FormValue("stale") == "1"}
	if text := r.FormValue("rate"); text != "" {
		var err error
		if o.Rate, err = strconv.ParseInt(text, 10, 64); err != nil {
			AnswerAdmin(w, nil, fault.New(fault.Invalid, "the rate must be a number of bytes per second"))
			return
		}
	}
	o.Onto, _ = strconv.ParseUint(r.FormValue("onto"), 10, 64) // else it is not known
	b, err := n.startBackup(r.Context(), o)
	if err != nil {
		AnswerAdmin(w, nil, err)
		return
	}
	defer b.stream.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Trailer", damageTrailer)
	err = n.writeBackup(w, b)
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Code == fault.Damaged {
		w.Header().Set(damageTrailer, e.Message)
		return
	}
	if err != nil {
		n.log.Warn("a backup broke off", "err", err)
		panic(http.ErrAbortHandler) // the connection ends without the end of the file
	}
	n.log.Info("a backup was taken", "index", b.manifest.Index, "bytes", b.manifest.Size)
}

// Backup writes a backup of the group to w, checked on its way: without an
// error, the file is good.
func (a *Admin) Backup(ctx context.Context, w io.Writer, o BackupOptions) (m Manifest, sum string, err error) {
	path := "/backup?rate=" + strconv.FormatInt(o.Rate, 10) + "&onto=" + strconv.FormatUint(o.Onto, 10)
	if o.Stale {
		path += "&stale=1"
	}
	resp, err := a.send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return m, "", err
	}
	defer resp.Body.Close()
	from, to := &source{r: resp.Body}, &sink{w: w}
	m, sum, err = staging.CopyBackup(to, from)
	switch {
	case err == nil:
		return m, sum, nil
	case to.err != nil:
		return m, "", to.err
	case resp.Trailer.Get(damageTrailer) != "":
		return m, "", fault.New(fault.Damaged, resp.Trailer.Get(damageTrailer))
	case ctx.Err() != nil:
		return m, "", fmt.Errorf("the backup was not finished: %w", ctx.Err())
	case from.err != nil && from.err != io.EOF:
		return m, "", fault.New(fault.Unreachable, fmt.Sprintf("the backup broke off (%v): the node on the data folder %s has ended, or its log says why. Try again, here or on another node", from.err, a.dir))
	}
	return m, "", fmt.Errorf("checking what the node has sent: %w", err)
}

// source remembers how the reading has ended, if it has.
type source struct {
	r   io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.err = cmp.Or(s.err, err)
	return n, err
}

// sink remembers that it was the writing that failed.
type sink struct {
	w   io.Writer
	err error
}

func (s *sink) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil {
		s.err = fmt.Errorf("writing the backup: %w", err)
	}
	return n, err
}

// Restore replaces the group's state by that of a backup: see Node.Restore.
func (a *Admin) Restore(ctx context.Context, r io.Reader, o RestoreOptions) (out Restored, err error) {
	path := "/restore"
	if o.Foreign {
		path += "?foreign=1"
	}
	return out, a.await(ctx, http.MethodPost, path, r, &out)
}
