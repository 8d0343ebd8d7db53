module fusee.invalid/fusee/libraries

go 1.26

replace fusee.invalid/fusee => ../

replace fusee.invalid/fusee/fuseeproto => ../fuseeproto

require (
	fusee.invalid/fusee v0.6.0
	fusee.invalid/fusee/fuseeproto v0.0.0
	github.com/jackc/pgx/v5 v5.14.1
	github.com/stripe/stripe-go/v82 v82.5.1
	google.golang.org/grpc v1.79.3
	google.golang.org/protobuf v1.36.12
	gorm.io/driver/postgres v1.6.3
	gorm.io/gorm v1.31.2
)

require (
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	github.com/jackc/puddle/v2 v2.2.4 // indirect
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
	golang.org/x/net v0.48.0 // indirect
	golang.org/x/sync v0.22.0 // indirect
	golang.org/x/sys v0.39.0 // indirect
	golang.org/x/text v0.41.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20251202230838-ff82c1b0f217 // indirect
)
