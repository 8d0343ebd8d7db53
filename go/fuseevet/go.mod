module fusee.invalid/fusee/fuseevet

go 1.26.0

require golang.org/x/tools v0.51.0

require golang.org/x/sync v0.23.0 // indirect
