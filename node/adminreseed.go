package node

import (
	"context"
	"net/http"
)

// Reseed gives the member the group's state. It takes as long as sending the
// whole table does.
func (a *Admin) Reseed(ctx context.Context) (out Reseeded, err error) {
	return out, a.await(ctx, http.MethodPost, "/reseed", nil, &out)
}
