package subjects

import (
	"context"
	"errors"
	"net/http"
	"strconv"
)

// codeTooLarge is how Chronik rejects a page that exceeds the size of a response.
const codeTooLarge = 42209

// list returns all pages of a list. A registry does not mark a response that its limit has cut, and may ignore the offset, so
// the list ends with the first page that has no new key.
//
// A deletion moves the later items to lower offsets. Each page therefore starts with the last item of the previous one, which
// proves that none has slipped between them.
func list[T any, K comparable](ctx context.Context, c *Client, path string, key func(T) K, query ...string) (all []T, _ error) {
	seen := map[K]bool{}
	limit, smallerLimits := "", []string{"128", "16", "2"} // an overlapping page needs two items
	get := c.do
	if path == "/schemas" || path == allAssociations { // older registries lack them
		get = c.doOptional
	}
	for offset, overlaps := 0, false; ; {
		paged := query
		if offset > 0 {
			paged = append([]string{"offset", strconv.Itoa(offset)}, query...)
		}
		if limit != "" {
			paged = append([]string{"limit", limit}, paged...)
		}
		var page []T
		err := get(ctx, http.MethodGet, path, nil, &page, paged...)
		if rejection, ok := errors.AsType[*Error](err); ok && rejection.Code == codeTooLarge && len(smallerLimits) > 0 {
			limit, smallerLimits = smallerLimits[0], smallerLimits[1:]
			continue
		}
		if err != nil {
			return nil, err
		}
		if overlaps && offset > 0 && (len(page) == 0 || !seen[key(page[0])]) {
			offset--
			continue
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
		overlaps = len(page) > 1 // with a limit of one item, an overlap would prevent any progress
		offset += max(len(page)-1, 1)
	}
}

func itself[T any](item T) T { return item }
