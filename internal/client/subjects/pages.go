package subjects

import (
	"context"
	"net/http"
	"strconv"
)

// list returns all pages of a list. A registry does not mark a response that its limit has cut, and may ignore the offset, so
// the list ends with the first page that has no new key.
func list[T any, K comparable](ctx context.Context, c *Client, path string, key func(T) K, query ...string) (all []T, _ error) {
	seen, paged := map[K]bool{}, query
	for offset := 0; ; {
		var page []T
		if err := c.do(ctx, http.MethodGet, path, nil, &page, paged...); err != nil {
			return nil, err
		}
		known := len(all)
		for _, item := range page {
			if !seen[key(item)] {
				seen[key(item)], all = true, append(all, item)
			}
		}
		if len(all) == known {
			return all, nil
		}
		offset += len(page)
		paged = append([]string{"offset", strconv.Itoa(offset)}, query...)
	}
}

func itself[T any](item T) T { return item }
