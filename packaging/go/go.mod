module klogtest

go 1.27
