package statusfeed

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes/outbound"
)

const (
	maxBody      = 4 << 20 // bytes, after decompression
	maxRedirects = 3
)

// ErrNotGranted means that a tenant does not let us read its service health. That is not shown as a fault.
var ErrNotGranted = errors.New("ServiceHealth.Read.All is not granted")

// errThrottled makes the next reading wait for longer.
var errThrottled = errors.New("the server asks for fewer requests")

// ReadFunc returns the notices that a feed has now. It blocks until ctx ends at the latest, and is not safe for
// concurrent use.
type ReadFunc func(ctx context.Context) ([]api.ProviderNotice, error)

// NewTenantReader reads a Microsoft tenant. fetch returns Graph's list of service health issues, or ErrNotGranted.
// The token stays with its caller.
func NewTenantReader(fetch func(context.Context) ([]byte, error)) ReadFunc {
	home := &url.URL{Scheme: "https", Host: "admin.microsoft.com"}
	return func(ctx context.Context) ([]api.ProviderNotice, error) {
		body, err := fetch(ctx)
		if err != nil {
			return nil, err
		}
		entries, err := parseMicrosoft(body)
		return selectNotices(entries, home, nil, time.Now().UTC()), err
	}
}

// NewPageReader reads a public feed at an https:// address, which must be public or in allow. With only, a notice must
// name one of its words. If the address is a web page, it is taken for a Statuspage, and its summary is read.
func NewPageReader(address *url.URL, only []string, allow []netip.Prefix, dialer outbound.Dialer) ReadFunc {
	dialer.Guard = &outbound.Guard{Allow: allow, Public: true}
	client := dialer.Client()
	client.CheckRedirect = func(r *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects || r.URL.Scheme != "https" {
			return errors.New("the server redirects too often, or away from HTTPS")
		}
		return nil // the guard checks each connection
	}

	p := &page{client: client, address: address, only: only}
	return p.read
}

// page is a public feed, with what its last good answer said.
type page struct {
	client  *http.Client
	address *url.URL
	only    []string

	etag, modified string
	notices        []api.ProviderNotice
	parsed         time.Time
}

// parseEvery is how often an unchanged feed is fetched in full, because its entries expire.
const parseEvery = 6 * time.Hour

func (p *page) read(ctx context.Context) ([]api.ProviderNotice, error) {
	err := p.refresh(ctx, p.address)
	if errors.Is(err, errWebPage) {
		if summary := p.address.JoinPath("api/v2/summary.json"); p.refresh(ctx, summary) == nil {
			p.address, err = summary, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return slices.Clone(p.notices), nil
}

// refresh makes a conditional request (RFC 9110 section 13.1). It changes nothing after an error.
func (p *page) refresh(ctx context.Context, address *url.URL) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", "mailquorum")
	req.Header.Set("Accept-Encoding", "gzip")

	isRecent := time.Since(p.parsed) < parseEvery
	if isRecent && p.etag != "" {
		req.Header.Set("If-None-Match", p.etag)
	}
	if isRecent && p.modified != "" {
		req.Header.Set("If-Modified-Since", p.modified)
	}

	res, err := p.client.Do(req)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return withURL.Err // the address of a private page may hold a key
	}
	defer res.Body.Close()

	switch {
	case res.StatusCode == http.StatusNotModified && isRecent:
		return nil
	case res.StatusCode == http.StatusTooManyRequests:
		return errThrottled
	case res.StatusCode != http.StatusOK:
		return fmt.Errorf("the server answers with the status %d", res.StatusCode)
	}

	body, err := readBody(res)
	if err != nil {
		return err
	}
	now := time.Now().UTC()
	entries, err := parseFeed(body, now)
	if err != nil {
		return err
	}

	p.notices = selectNotices(entries, address, p.only, now)
	p.parsed = now
	p.etag = res.Header.Get("ETag")
	p.modified = res.Header.Get("Last-Modified")
	return nil
}

func readBody(res *http.Response) (body []byte, err error) {
	r := io.LimitReader(res.Body, maxBody+1)
	if res.Header.Get("Content-Encoding") == "gzip" {
		if r, err = gzip.NewReader(r); err != nil {
			return nil, err
		}
	}

	body, err = io.ReadAll(io.LimitReader(r, maxBody+1))
	if len(body) > maxBody {
		return nil, fmt.Errorf("the answer is larger than %d MiB", maxBody>>20)
	}
	return body, err
}
