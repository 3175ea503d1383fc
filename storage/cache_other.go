//go:build !linux

package storage

// systemPager is nil here: pages are read when they are touched.
func systemPager() pager { return nil }
