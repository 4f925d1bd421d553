import os

bind = "127.0.0.1:8000" if os.environ["VERSION"] == "1.2" else "0.0.0.0:8000"
workers, accesslog, preload_app = 3, "-", True
