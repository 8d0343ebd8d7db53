from django.db import models


class Order(models.Model):
    parcels = models.IntegerField(default=0)
    note = models.TextField(default="")
