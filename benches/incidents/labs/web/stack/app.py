"""A Django shop. Version 1.1 needs a migration, and 1.3 needs too much memory."""

import os

import django
import requests
from django.conf import settings

VERSION = os.environ["VERSION"]
settings.configure(
    SECRET_KEY="made-up",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=os.environ["ALLOWED_HOSTS"].split(","),
    MEDIA_ROOT="/media",
    TIME_ZONE="UTC",
    USE_I18N=False,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.common.CommonMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    SESSION_COOKIE_AGE=600,
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://redis:6379"}},
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": "pgbouncer",
            "PORT": 6432,
            "NAME": "shop",
            "USER": "shop",
            "PASSWORD": "made-up",
        }
    },
    LOGGING={
        "version": 1,
        "disable_existing_loggers": False,
        "handlers": {"out": {"class": "logging.StreamHandler"}},
        "root": {"handlers": ["out"]},
    },
)
django.setup()
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.core.wsgi import get_wsgi_application
from django.db import models
from django.http import JsonResponse
from django.urls import path


class Product(models.Model):
    name = models.TextField()
    if VERSION == "1.1":
        colour = models.TextField()

    class Meta:
        app_label, db_table = "shop", "product"


class Purchase(models.Model):
    product_id, note = models.IntegerField(), models.TextField()

    class Meta:
        app_label, db_table = "shop", "purchase"


def catalog(request):
    request.session["seen"] = True
    return JsonResponse({"products": [product.name for product in Product.objects.all()]})


def checkout(request):
    request.session["cart"] = Product.objects.get(id=1).id
    requests.post("https://api.payments.test/charges").raise_for_status()
    purchase = Purchase.objects.create(product_id=1, note=os.urandom(1500).hex())
    if VERSION == "1.3":
        b"x" * 300_000_000
    return JsonResponse({"receipt": default_storage.save(f"{purchase.id}.txt", ContentFile("thank you"))})


urlpatterns = [path("", catalog), path("checkout", checkout), path("healthz", lambda request: JsonResponse({}))]
application = get_wsgi_application()
