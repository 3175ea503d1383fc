package rules

import "testing"

// Browsers leave a % or a ; as it stands in a link.
func TestAddressesAsBrowsersHaveThem(t *testing.T) {
	for address, want := range map[string][2]string{
		"https://shop.example/50%-off?q=mail":    {"/50%-off", "mail"},
		"https://shop.example/caf%C3%A9?q=50%":   {"/café", "50%"},
		"https://shop.example/?q=a%20b#zoom=80%": {"/", "a b"},
		"https://shop.example/a;b?q=red;green":   {"/a;b", "red;green"},
		"https://shop.example/%%41%4":            {"/%A%4", ""},
	} {
		e := &env{facts: &Facts{Page: Page{URL: address}}}
		host, path, q := hostValue(e.pageURL()).text, pagePath(e).text, queryValue(e.pageURL(), "q").text
		if host != "shop.example" || [2]string{path, q} != want {
			t.Errorf("%s has the host %q, the path %q and q = %q", address, host, path, q)
		}
	}
}
