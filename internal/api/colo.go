package api

import (
	"context"
	"fmt"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// An older agent would ignore the disks to attach, so requests with some have their own path.
const (
	receivePath          = "/v1/colo/receive"
	receiveAttachingPath = "/v1/colo/receive-attaching"
)

// coloRoutes are the requests of hosts about the secondaries of COLO pairs.
func (s *Server) coloRoutes() {
	b := s.o.Backend
	s.handle("POST /v1/colo/build", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.CreateSecondary](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		peer := req.Order.Carrier()
		if err := callerFrom(r.Context()).prove(peer); err != nil {
			return nil, err
		}
		return b.BuildSecondary(r.Context(), peer, req)
	})
	for _, path := range []string{receivePath, receiveAttachingPath} {
		s.handle("POST "+path, func(w http.ResponseWriter, r *http.Request) (any, error) {
			req, err := decodeKnown[wire.SwitchoverRequest](w, r, bodyMax)
			if err != nil {
				return nil, err
			}
			if err := callerFrom(r.Context()).prove(req.By); err != nil {
				return nil, err
			}
			return b.ReceiveGuest(r.Context(), req.By, req)
		})
	}
	s.handle("POST /v1/colo/tpm", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.TPMState](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		return nil, b.StoreTPM(r.Context(), req.By, req)
	})
	s.handle("POST /v1/colo/medium", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.MediumRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		return b.Medium(r.Context(), req.By, req)
	})
	s.handle("POST /v1/colo/sums", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.DigestRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		sums, err := b.ImageSums(r.Context(), req.By, req)
		return wire.Digests{Sums: sums}, err
	})
	for path, do := range map[string]func(context.Context, ft.HostID, wire.SecondaryRef) error{
		"drop": b.DropSecondary, "fence": b.FenceSecondary, "promote": b.PromoteSecondary,
	} {
		s.handle("POST /v1/colo/"+path, func(w http.ResponseWriter, r *http.Request) (any, error) {
			req, err := decodeKnown[wire.SecondaryRef](w, r, bodyMax)
			if err != nil {
				return nil, err
			}
			if err := callerFrom(r.Context()).prove(req.By); err != nil {
				return nil, err
			}
			return nil, do(r.Context(), req.By, req)
		})
	}
}

// BuildSecondary asks a host for a secondary that waits for its primary. This takes seconds. If no answer comes in
// time, the next request returns the secondary that was made.
func (c *Client) BuildSecondary(ctx context.Context, b wire.CreateSecondary) (p wire.Endpoint, err error) {
	return p, c.call(ctx, http.MethodPost, "/v1/colo/build", b, &p)
}

// ReceiveGuest asks the host of a mirrored guest's copy to take over the running guest.
func (c *Client) ReceiveGuest(ctx context.Context, a wire.SwitchoverRequest) (l wire.SwitchoverTarget, err error) {
	if len(a.Attach) == 0 {
		return l, c.call(ctx, http.MethodPost, receivePath, a, &l)
	}
	if err = c.call(ctx, http.MethodPost, receiveAttachingPath, a, &l); IsTooOld(err) {
		err = &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("the ftagent of %s is too old for a guest with disks on shared storage: upgrade it", c.name)}
	}
	return l, err
}

// StoreTPM gives the host of a mirrored guest's copy the state of the guest's TPM.
func (c *Client) StoreTPM(ctx context.Context, s wire.TPMState) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/tpm", s, nil)
}

// Medium asks the host of a mirrored guest about one of its read-only images. An older agent copies none.
func (c *Client) Medium(ctx context.Context, r wire.MediumRequest) (part wire.MediumPart, err error) {
	if err = c.call(ctx, http.MethodPost, "/v1/colo/medium", r, &part); IsTooOld(err) {
		err = nil
	}
	return part, err
}

// ImageSums returns a digest of each block in a part of an old image.
func (c *Client) ImageSums(ctx context.Context, r wire.DigestRequest) ([]byte, error) {
	var d wire.Digests
	err := c.call(ctx, http.MethodPost, "/v1/colo/sums", r, &d)
	return d.Sums, err
}

// DropSecondary makes a host remove one of its secondaries.
func (c *Client) DropSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/drop", r, nil)
}

// FenceSecondary makes sure that a host never promotes one of its secondaries.
func (c *Client) FenceSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/fence", r, nil)
}

// PromoteSecondary makes a secondary the serving guest. It serves when this returns.
func (c *Client) PromoteSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/promote", r, nil)
}

// BuildSecondary asks a host for a secondary that waits for its primary.
func (p *Peers) BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error) {
	return p.To(at).BuildSecondary(ctx, b)
}

// DropSecondary makes a host remove one of its secondaries.
func (p *Peers) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).DropSecondary(ctx, r)
}

// FenceSecondary makes sure that a host never promotes one of its secondaries.
func (p *Peers) FenceSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).FenceSecondary(ctx, r)
}

// PromoteSecondary makes a secondary of a host the serving guest.
func (p *Peers) PromoteSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).PromoteSecondary(ctx, r)
}
