tls: {certificates: [{certFile: /stack/tls/90.crt, keyFile: /stack/tls/key}]}
