module fusee.invalid/fusee

go 1.27
