module fusee.invalid/fusee/fuseevet

go 1.27

require golang.org/x/tools v0.54.0
